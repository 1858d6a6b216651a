package monitor

import (
	"context"
	"slices"
	"testing"
	"time"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
	"go.etcd.io/raft/v3/tracker"
	"go.uber.org/zap"

	"sluice/runtime/bubble"
	"sluice/runtime/internal/worker"
)

const (
	testHeartbeat = 100 * time.Millisecond
	never         = 24 * time.Hour
)

// stuckLeader is member 1. Its write of the first entry never returns, and its transfers never complete.
type stuckLeader struct {
	began     time.Time
	peers     []time.Duration // how long members 2, 3, ... take to acknowledge an entry
	learner   uint64
	appended  []time.Time
	transfers []time.Duration // since began
	successor uint64
}

func (*stuckLeader) LeaderTerm() uint64 { return 1 }

func (l *stuckLeader) Log() (first, last uint64) { return 1, uint64(len(l.appended)) }

func (l *stuckLeader) Status() raft.Status {
	status := raft.Status{Progress: map[uint64]tracker.Progress{1: {}}}
	status.HardState = &raftpb.HardState{Term: new(uint64(1))}
	for i, delay := range l.peers {
		id := uint64(i + 2)
		p := tracker.Progress{IsLearner: id == l.learner}
		for _, at := range l.appended {
			if time.Since(at) >= delay {
				p.Match++
			}
		}
		status.Progress[id] = p
	}
	return status
}

func (l *stuckLeader) ProposeAs(context.Context, uint64, []*raftpb.Entry) error {
	l.appended = append(l.appended, time.Now())
	return nil
}

func (l *stuckLeader) TransferIn(_ context.Context, _, to uint64) error {
	l.transfers, l.successor = append(l.transfers, time.Since(l.began)), to
	return nil
}

// monitor runs a Disk monitor with a limit of one second for d of virtual time.
func (l *stuckLeader) monitor(t *testing.T, d time.Duration) {
	bubble.Test(t, func(t *testing.T) {
		l.began, l.appended = time.Now(), []time.Time{time.Now()}
		m := NewDisk(worker.Env{ID: 1, Log: zap.NewNop(), Heartbeat: testHeartbeat, Election: time.Second}, DiskConfig{
			Raft: l, StallMax: time.Second,
			WriteDuration: func() time.Duration { return time.Since(l.began) },
			Successors:    func() []uint64 { return []uint64{2, 3} },
		})
		for ; time.Since(l.began) <= d; time.Sleep(testHeartbeat) {
			if err := m.check(t.Context()); err != nil {
				t.Fatal(err)
			}
		}
	})
}

func TestLeaderStepsDownOnlyBeyondTheStallLimit(t *testing.T) {
	l := stuckLeader{peers: []time.Duration{0, 0}}
	l.monitor(t, 2*time.Second)
	// One check detects the stall, and the next one sees the peers' responses.
	if want := []time.Duration{time.Second + 2*testHeartbeat}; !slices.Equal(l.transfers, want) {
		t.Errorf("transfers after %v, want %v", l.transfers, want)
	}
}

func TestStalledLeaderNeedsAQuorumOfFasterVoters(t *testing.T) {
	for name, c := range map[string]struct {
		leader stuckLeader
		want   uint64
	}{
		"all stalled":            {stuckLeader{peers: []time.Duration{never, never}}, 0},
		"one fast peer of two":   {stuckLeader{peers: []time.Duration{0, never}}, 0},
		"the only other voter":   {stuckLeader{peers: []time.Duration{0}}, 0},
		"a learner is no voter":  {stuckLeader{peers: []time.Duration{0, never, 0}, learner: 4}, 0},
		"three fast of four":     {stuckLeader{peers: []time.Duration{never, 0, 0, 0}}, 3},
		"slow, but much quicker": {stuckLeader{peers: []time.Duration{2 * time.Second, 3 * time.Second}}, 2},
	} {
		if c.leader.monitor(t, time.Minute); c.leader.successor != c.want {
			t.Errorf("%s: successor %d, want %d", name, c.leader.successor, c.want)
		}
	}
}

func TestFailedHandoversBackOff(t *testing.T) {
	l := stuckLeader{peers: []time.Duration{0, 0}}
	l.monitor(t, 100*time.Second)
	var pauses []int
	for i := 1; i < len(l.transfers); i++ {
		pauses = append(pauses, int((l.transfers[i]-l.transfers[i-1])/time.Second))
	}
	if want := []int{2, 4, 8, 16, 32, 32}; !slices.Equal(pauses, want) {
		t.Errorf("pauses of %v seconds, want %v", pauses, want)
	}
}
