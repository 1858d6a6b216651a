package monitor

import (
	"context"
	"testing"
	"time"

	"go.uber.org/zap"

	"sluice/runtime/internal/worker"
)

// transferringLeader records its successor.
type transferringLeader struct{ successor uint64 }

func (*transferringLeader) LeaderTerm() uint64 { return 1 }

func (l *transferringLeader) TransferIn(_ context.Context, _, to uint64) error {
	l.successor = to
	return nil
}

func TestLeaderStepsDownOnlyBeyondTheStallLimit(t *testing.T) {
	const heartbeat, limit = 100 * time.Millisecond, time.Second
	leader, write := &transferringLeader{}, time.Duration(0)
	m := NewDisk(worker.Env{Log: zap.NewNop(), Heartbeat: heartbeat, Election: time.Second}, DiskConfig{
		Raft: leader, StallMax: limit,
		WriteDuration: func() time.Duration { return write }, Successors: func() []uint64 { return []uint64{7} },
	})
	for ; write <= limit+heartbeat; write += heartbeat {
		if err := m.check(t.Context()); err != nil || (leader.successor == 7) != (write > limit) {
			t.Errorf("after %v: successor %d, %v", write, leader.successor, err)
		}
	}
}
