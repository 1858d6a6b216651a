package replicate

import (
	"errors"
	"slices"
	"testing"

	"go.etcd.io/raft/v3/raftpb"

	"sluice/stages/wire"
)

var errUnwanted = errors.New("unwanted")

// withOwnField adds the field 15000, as a member that understands denials does.
func withOwnField(change *raftpb.ConfChange) *raftpb.ConfChange {
	change.ProtoReflect().SetUnknown([]byte{0xc0, 0xa9, 0x07, 0})
	return change
}

func TestLeaderChecksEachChangeAfterThePreviousOneIsApplied(t *testing.T) {
	c := newCluster(t, 3, nil)
	l := c.elect()
	o := c.others(l)
	l.c.check = func(Change) (bool, error) {
		if len(l.c.conf.GetLearners()) > 0 {
			return false, errUnwanted
		}
		return false, nil
	}
	l.change(c, confChange(50, raftpb.ConfChangeAddLearnerNode, 10))
	o[0].change(c, withOwnField(confChange(51, raftpb.ConfChangeAddLearnerNode, 11)))
	o[1].change(c, confChange(52, raftpb.ConfChangeAddLearnerNode, 12))
	c.run()
	c.tick(2)
	if learners := l.c.conf.GetLearners(); !slices.Equal(learners, []uint64{10}) {
		t.Errorf("learners %d, want only the first", learners)
	}
	if !slices.ContainsFunc(o[0].results, func(r wire.Result) bool {
		return r.ID == 51 && r.Index == 0 && r.Err != nil && r.Err.Error() == errUnwanted.Error()
	}) {
		t.Errorf("the follower got %+v, want the leader's denial", o[0].results)
	}
	if o[1].resultOf(52) {
		t.Error("a member that would not understand a denial was sent one")
	}
}

func TestForwardedChangeThatNeverBecomesDueIsDenied(t *testing.T) {
	c := newCluster(t, 3, nil)
	l := c.elect()
	f := c.others(l)[0]
	l.slow = true
	l.change(c, confChange(50, raftpb.ConfChangeAddLearnerNode, 10))
	f.change(c, withOwnField(confChange(51, raftpb.ConfChangeAddLearnerNode, 11)))
	c.run()
	c.tick(heldElections * l.c.set.ElectionTicks)
	if r := f.results[len(f.results)-1]; r.ID != 51 || r.Err == nil || r.Err.Error() != errNotInTime.Error() {
		t.Errorf("the follower got %+v, want a denial", r)
	}
}

func TestOnlyResponsesAfterAChangeIsDueShowThatAFollowerIsAlive(t *testing.T) {
	for _, dies := range []bool{false, true} {
		c := newCluster(t, 3, nil)
		l := c.elect()
		needed := c.others(l)[0].c.set.ID
		l.c.check = func(change Change) (bool, error) {
			if change.Followers[needed].Responded {
				return false, nil
			}
			return !change.Overdue, errUnwanted
		}
		c.tick(2)
		if dies {
			c.isolate(needed)
		}
		l.change(c, confChange(50, raftpb.ConfChangeAddLearnerNode, 10))
		c.tick(1)
		if got := l.resultOf(50); got == dies {
			t.Fatalf("follower dies: %t; decided after one heartbeat: %t", dies, got)
		}
		c.tick(l.c.set.ElectionTicks)
		result := l.results[len(l.results)-1]
		if result.ID != 50 || errors.Is(result.Err, errUnwanted) != dies || len(l.c.held) != 0 {
			t.Errorf("follower dies: %t; result %+v, %d held", dies, result, len(l.c.held))
		}
	}
}

// An etcd leader does not check again, so the follower's check must see every change in its log.
func TestFollowerChecksAChangeOnlyOnceEarlierOnesAreApplied(t *testing.T) {
	c := newCluster(t, 3, nil)
	l := c.elect()
	f := c.others(l)[0]
	f.slow = true
	l.change(c, confChange(50, raftpb.ConfChangeAddLearnerNode, 10))
	c.run()
	f.c.check = func(Change) (bool, error) {
		t.Error("checked against an outdated membership")
		return false, nil
	}
	f.change(c, confChange(51, raftpb.ConfChangeAddLearnerNode, 11))
	if len(f.refusals) != 1 || f.refusals[0].why != Pending {
		t.Errorf("refusals %+v", f.refusals)
	}
}

func TestProposalsThatWaitForApplyAreNotCountedAsALeaderChange(t *testing.T) {
	c := newCluster(t, 3, func(s *Settings) { s.ApplyBytesMax = 1 })
	l := c.elect()
	l.slow = true
	l.propose(c, 1, 3)
	c.run()
	var before, after gateMeters
	before.set(l.c)
	c.others(l)[0].propose(c, 2, 3)
	c.run()
	after.set(l.c)
	if len(l.c.held) != 1 {
		t.Fatalf("%d proposals are held, want the forwarded one", len(l.c.held))
	}
	want := before.apply.Stats().Waiting + len(l.c.held[0].entries)
	if unled, apply := after.held.Stats().Waiting, after.apply.Stats().Waiting; unled != 0 || apply != want {
		t.Errorf("%d entries wait at leader-change and %d at mailbox-apply, want 0 and %d", unled, apply, want)
	}
}
