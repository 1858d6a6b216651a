package replicate

import (
	"testing"

	"go.etcd.io/raft/v3/raftpb"
)

// Votes and appends travel on different connections, so a slow member can hear from its successor first.
func TestLeaderCountsNoLossForItsOwnTransferIfItMissesTheVote(t *testing.T) {
	c := newCluster(t, 3, nil)
	old := c.elect()
	successor := old.c.set.ID%3 + 1
	c.sent = func(m *raftpb.Message) {
		if m.GetType() == raftpb.MsgVote && m.GetTo() == old.c.set.ID {
			m.To = nil
		}
	}
	old.c.node.TransferLeader(successor)
	c.run()
	if leader := old.c.standing.Leader; leader != successor || old.losses != 0 {
		t.Errorf("member %d leads, and its predecessor counts %d losses; want %d and 0", leader, old.losses, successor)
	}
}
