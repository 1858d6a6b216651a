//go:build integration || long

package member

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"sluice/runtime/workers/leadership"
	"sluice/stages/apply/members"
	"sluice/stages/propose"
	"sluice/stages/watch"
	"sluice/stages/wire"
)

// A learner joins, is promoted through a follower once it has the log, and takes part; the leader is removed, ends
// by itself and leaves the others a leader; the removed one is not let in again.
func TestMembersComeAndGo(t *testing.T) {
	inCluster(t, 3, nil, func(t *testing.T, c *cluster) {
		for i := range 50 {
			put(t, c.members[i%3], fmt.Sprint("k", i), "v")
		}
		follower := c.members[c.followers()[0]]
		i := c.join(c.configs[0].Mailboxes, follower)
		learner := c.members[i]
		c.same()
		if !learner.Learner() {
			t.Error("not a learner")
		}
		time.Sleep(c.configs[0].Heartbeat / 10) // for its last word to the leader, which need not wait for a tick
		if err := c.members[c.leader()].LearnerReady(t.Context(), learner.MemberID()); err != nil {
			t.Error(err)
		}
		r, err := follower.ProposeConfChange(t.Context(), members.Promote(learner.MemberID()), nil)
		if err != nil || r.Err != nil {
			t.Fatal(err, r.Err)
		}
		put(t, learner, "through the new one", "v")
		if learner.Learner() {
			t.Error("still a learner")
		}

		l := c.leader()
		gone := c.members[l]
		through := c.members[c.followers()[0]]
		r, err = through.ProposeConfChange(t.Context(), members.Remove(gone.MemberID()), nil)
		if err != nil || r.Err != nil {
			t.Fatal(err, r.Err)
		}
		removed := time.Now()
		put(t, c.members[i], "without the leader", "v")
		if gap := time.Since(removed); gap > time.Second {
			t.Errorf("no write for %v after the leader was removed", gap)
		}
		c.removed(l)
		put(t, c.members[i], "after", "v")
		c.same()

		m, err := New(t.Context(), c.configs[l]) // with its old directory
		if err == nil {
			m.Start(context.Background())
			<-m.Done()
			err = m.Stop(t.Context())
		}
		if !errors.Is(err, leadership.ErrRemoved) {
			t.Errorf("the removed member, started again: %v", err)
		}
	})
}

// A new member that begins with a snapshot is ready as soon as it has it, though its name and URLs may stand in the
// snapshot already, and no entry follows that would say so.
func TestJoinedBySnapshotIsReadySoon(t *testing.T) {
	small := func(c *Config) { c.CatchUpEntries, c.SnapshotCount = 20, 50 }
	inClusterSized(t, costlySizes(), 3, small, func(t *testing.T, c *cluster) {
		for i := range 200 {
			put(t, c.members[0], fmt.Sprint("k", i), "v")
		}
		for range 8 {
			l, initial := c.members[c.leader()], c.initial
			began := time.Now()
			i := c.join(c.configs[0].Mailboxes, l)
			if took := time.Since(began); took > 2*time.Second {
				t.Errorf("ready after %v", took)
			}
			r, err := l.ProposeConfChange(t.Context(), members.Remove(c.members[i].MemberID()), nil)
			if err != nil || r.Err != nil {
				t.Fatal(err, r.Err)
			}
			c.removed(i)
			c.initial = initial
		}
	})
}

// A follower that is behind the leader's log gets a snapshot while writes go on: it ends with the same state, its
// watchers see no revision twice and none below what they have seen, and leases are there.
func TestLaggingFollowerGetsSnapshot(t *testing.T) {
	small := func(c *Config) { c.CatchUpEntries, c.SnapshotCount = 20, 50 }
	inClusterSized(t, costlySizes(), 3, small, func(t *testing.T, c *cluster) {
		grant(t, c.members[0], 77, 600)
		f := c.followers()[0]
		follower := c.members[f]
		stream := follower.OpenWatch(watch.StreamConfig{})
		defer stream.Close()
		if err := stream.Create(t.Context(), watch.CreateRequest{Key: []byte("k"), End: []byte("l")}); err != nil {
			t.Fatal(err)
		}
		c.net.Isolate(follower.MemberID())
		leader := c.members[c.leaderBut(f)]
		for i := range 500 {
			put(t, leader, fmt.Sprint("k", i), "v")
		}
		c.net.Heal()
		for i := range 100 {
			put(t, leader, fmt.Sprint("k", i), "w")
		}
		c.same()
		if first, _ := follower.replicate.Log(); first < 400 {
			t.Errorf("the follower's log begins at %d: it got no snapshot", first)
		}
		if _, ttl, err := follower.TimeToLive(t.Context(), 77); err != nil || ttl <= 0 {
			t.Errorf("lease: %d seconds left, %v", ttl, err)
		}
		seen, last := 0, int64(0)
		for seen < 600 {
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			msg, err := stream.Next(ctx)
			cancel()
			if err != nil {
				t.Fatalf("%v after %d events, the last at revision %d", err, seen, last)
			}
			seen += msg.Count
			if msg.Revision < last {
				t.Fatalf("revision %d after %d", msg.Revision, last)
			}
			last = msg.Revision
		}
		put(t, follower, "k0", "x")
		c.stop(f)
		c.start(f)
		c.ready(f)
		c.same()
	})
}

// A follower that hears nothing forwards a write, whose entry then comes to it within a snapshot. Its caller is told that
// the outcome is unknown, and does not wait for the whole request timeout.
func TestForwardedWriteWithinSnapshot(t *testing.T) {
	small := func(c *Config) { c.CatchUpEntries, c.SnapshotCount = 20, 50 }
	inClusterSized(t, costlySizes(), 3, small, func(t *testing.T, c *cluster) {
		f := c.followers()[0]
		follower, leader := c.members[f], c.members[c.leader()]
		for _, m := range c.members {
			if m != follower {
				c.net.Cut(m.MemberID(), follower.MemberID())
			}
		}
		began, outcome := time.Now(), make(chan error, 1)
		go func() {
			r := wire.Request{Put: &wire.PutRequest{Key: []byte("forwarded"), Value: []byte("v")}}
			_, err := follower.Propose(t.Context(), &r, propose.Client)
			outcome <- err
		}()
		for i := range 500 {
			put(t, leader, fmt.Sprint("k", i), "v")
		}
		c.net.Heal()
		if err := <-outcome; !errors.Is(err, propose.ErrTimeout) {
			t.Errorf("got %v", err)
		}
		if took := time.Since(began); took > 5*time.Second {
			t.Errorf("told after %v", took)
		}
		c.same()
		if _, found := read(t, follower, "forwarded"); !found {
			t.Error("the write was lost on its way: nothing was tested")
		}
	})
}
