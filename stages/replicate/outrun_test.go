package replicate

import (
	"testing"

	"go.etcd.io/raft/v3/raftpb"
)

// The voter has missed the addition of the only other live voter, so it asks only dead members for votes. Without
// pre-vote, each attempt raises its term, and raft ignores a vote request from an earlier term.
func TestCandidateOvertakesTheTermOfAVoterThatDoesNotKnowIt(t *testing.T) {
	c := newCluster(t, 3, func(s *Settings) { s.PreVote = false })
	dead := c.elect()
	voter, candidate := c.others(dead)[0], c.others(dead)[1]
	c.isolate(voter.c.set.ID)
	dead.proposeEach(c, 1, 3)
	c.isolate(dead.c.set.ID)
	c.ids = []uint64{voter.c.set.ID}
	c.tick(100 * voter.c.set.ElectionTicks)

	c.ids = append(c.ids, candidate.c.set.ID)
	clear(c.cut)
	c.isolate(dead.c.set.ID)
	c.sent = func(m *raftpb.Message) {
		if m.GetType() == raftpb.MsgVote && m.GetFrom() == voter.c.set.ID {
			c.net = c.net[:len(c.net)-1]
		}
	}
	c.tick(20 * voter.c.set.ElectionTicks)
	if !candidate.c.standing.Leading {
		t.Errorf("the candidate is in term %d, and the voter in %d", candidate.c.standing.Term, voter.c.standing.Term)
	}
}
