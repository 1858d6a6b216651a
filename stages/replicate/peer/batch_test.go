package peer

import (
	"slices"
	"testing"

	"go.etcd.io/raft/v3/raftpb"
)

func TestAnAnnouncementReplacesNoHeartbeatOfAReadRound(t *testing.T) {
	round := &raftpb.Message{Type: raftpb.MsgHeartbeat.Enum(), Context: []byte("12345678")}
	announce := func(index uint64) *raftpb.Message { return &raftpb.Message{Type: round.Type, Index: &index} }
	last := announce(8)
	if got := condense([]*raftpb.Message{round, announce(7), last}); !slices.Equal(got, []*raftpb.Message{round, last}) {
		t.Errorf("got %v", got)
	}
}
