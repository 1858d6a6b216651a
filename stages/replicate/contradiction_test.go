package replicate

import (
	"math"
	"testing"

	"go.etcd.io/raft/v3/raftpb"
)

// A stray leader that has been replaced forwards the challenge to its successor, whose log may well agree.
func TestOnlyTheChallengedLeadersResponseStopsAFollower(t *testing.T) {
	c := newCluster(t, 3, tiny)
	l := c.elect()
	f, term := c.others(l)[0].c, l.c.standing.Term
	f.challengedAt = -1
	f.challenge(l.c.set.ID, term, math.MaxUint64)
	response := func(term uint64) *raftpb.Message {
		return &raftpb.Message{
			Type: raftpb.MsgReadIndexResp.Enum(), Term: new(term), Index: new(uint64(9)),
			Entries: f.out.sends[0].msgs[0].Entries,
		}
	}
	if f.screen(response(term + 1)) {
		t.Error("the successor's response was passed on to Raft")
	}
	defer func() {
		if recover() == nil {
			t.Error("the challenged leader's response did not stop the follower")
		}
	}()
	f.screen(response(term))
}
