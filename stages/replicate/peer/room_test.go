package peer

import (
	"strings"
	"testing"

	"go.etcd.io/raft/v3/raftpb"
)

// Nothing drains the lanes here, as behind a write that waits for a long link.
func TestLanesHoldWhatRaftMayHaveInFlight(t *testing.T) {
	cfg := Config{}.withDefaults()
	control := newLane("control", cfg.ControlBatches, cfg.ControlBytesMax)
	large := msgProp(1, 2, strings.Repeat("v", 1<<20))
	for i := range 64 {
		if !control.send(list(large)) || !control.send(list(msgBeat(1, 2, 1))) {
			t.Fatalf("the control lane is full after %d MiB of proposals", i)
		}
	}
	log := newLane("log", cfg.LogBatches, cfg.LogBytesMax)
	for i := range 512 {
		if !log.send(list(&raftpb.Message{Type: raftpb.MsgApp.Enum()})) {
			t.Fatalf("the log lane is full after %d appends", i)
		}
	}
}
