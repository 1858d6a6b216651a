package member

import (
	"context"
	"errors"
	"slices"
	"sync"
	"testing"
	"time"

	"sluice/stages/propose"
	"sluice/tests/testkit/bubble"
)

const slowSync = 1200 * time.Millisecond // longer than the election timeout

// slowCluster is a cluster whose disks can be slowed down.
type slowCluster struct {
	*cluster
	disks []*faultyDisk
}

func inSlowCluster(t *testing.T, n int, preVote bool, test func(*testing.T, *slowCluster)) {
	dir := t.TempDir()
	bubble.Test(t, func(t *testing.T) {
		c := &slowCluster{}
		c.cluster = newTestCluster(t, dir, n, Mailboxes{}, func(cfg *Config) {
			disk := &faultyDisk{}
			cfg.Disk, cfg.PreVote, c.disks = disk, preVote, append(c.disks, disk)
			cfg.DiskStallMax = cfg.Election // by default, a stalled leader stays while nothing waits for it
		})
		c.startAll()
		defer c.stopAll()
		defer c.slowAll(0)
		test(t, c)
	})
}

func (c *slowCluster) slow(i int, d time.Duration) {
	c.disks[i].hook(func(op, _ string) error {
		if op == "sync" {
			time.Sleep(d)
		}
		return nil
	})
}

func (c *slowCluster) slowAll(d time.Duration) {
	for i := range c.disks {
		c.slow(i, d)
	}
}

func (c *slowCluster) term() uint64 { return c.members[c.leader()].replicate.Standing().Term }

// write sends a put through m every 300 ms, whatever becomes of the earlier ones, until stop is called.
func (c *slowCluster) write(m *Member) (stop func()) {
	var clients sync.WaitGroup
	done := make(chan struct{})
	clients.Go(func() {
		for {
			clients.Go(func() { _, _ = m.Propose(c.t.Context(), request("load", "v"), propose.Client) })
			select {
			case <-done:
				return
			case <-time.After(300 * time.Millisecond):
			}
		}
	})
	return func() {
		close(done)
		clients.Wait()
	}
}

// wantFailover kills the leader, and requires that the others commit in a later term.
func (c *slowCluster) wantFailover() {
	term := c.term()
	c.kill(c.leader())
	if next := c.members[c.leader()].replicate.Standing(); next.CommittedTerm <= term {
		c.t.Errorf("%+v after term %d", next, term)
	}
}

func TestFailoverEndsWhenOnlyOneDiskIsSlow(t *testing.T) {
	for _, preVote := range []bool{true, false} {
		for follower := range 2 {
			inSlowCluster(t, 3, preVote, func(t *testing.T, c *slowCluster) {
				c.slow(c.followers()[follower], 1800*time.Millisecond)
				c.wantFailover()
			})
		}
	}
}

func TestLeaderStaysWhenAllDisksAreSlow(t *testing.T) {
	inSlowCluster(t, 3, true, func(t *testing.T, c *slowCluster) {
		leader, term := c.members[c.leader()], c.term()
		c.slowAll(slowSync)
		for range 10 {
			put(t, leader, "alone", "v")
		}
		defer c.write(leader)()
		for i := range 12 {
			put(t, c.members[i%3], "under load", "v")
		}
		if now := c.term(); now != term {
			t.Errorf("term %d became %d", term, now)
		}
	})
}

func TestLeaderStaysWhenAllDisksPauseTogether(t *testing.T) {
	inSlowCluster(t, 3, true, func(t *testing.T, c *slowCluster) {
		term := c.term()
		defer c.write(c.members[c.leader()])()
		for _, pause := range []time.Duration{1150 * time.Millisecond, 1500 * time.Millisecond, 4 * time.Second} {
			var releases []func()
			for _, d := range c.disks {
				_, release := d.stall(t)
				releases = append(releases, release)
			}
			time.Sleep(pause)
			for _, release := range releases {
				release()
			}
			time.Sleep(time.Second)
		}
		if now := c.term(); now != term {
			t.Errorf("term %d became %d", term, now)
		}
	})
}

func TestOnlySlowLeaderHandsOverAfterASingleWrite(t *testing.T) {
	for _, delay := range []time.Duration{1150 * time.Millisecond, slowSync, 4 * time.Second} {
		inSlowCluster(t, 3, true, func(t *testing.T, c *slowCluster) {
			time.Sleep(time.Second)
			slow, term := c.leader(), c.term()
			c.slow(slow, delay)
			put(t, c.members[c.followers()[0]], "k", "v")
			time.Sleep(3 * time.Second)
			if now, terms := c.leader(), c.term()-term; now == slow || terms != 1 {
				t.Errorf("syncs of %v on member %d: member %d leads after %d terms", delay, slow, now, terms)
			}
		})
	}
}

func TestStoppingLeaderIsReplacedOnSlowDisks(t *testing.T) {
	inSlowCluster(t, 3, true, func(t *testing.T, c *slowCluster) {
		l, follower := c.leader(), c.members[c.followers()[0]]
		c.slowAll(slowSync)
		stop := c.write(follower)
		time.Sleep(5 * time.Second)
		c.stop(l)
		stop()
		c.leader()
		put(t, follower, "k", "v")
	})
}

// stallDuringMove moves leadership to target while clients write through each of via. No put may fail. It returns the
// time that the slowest client spent in puts of more than a heartbeat.
func (c *slowCluster) stallDuringMove(leader *Member, target uint64, via ...*Member) time.Duration {
	var clients sync.WaitGroup
	moving, moved := context.WithCancel(c.t.Context())
	stalls := make([]time.Duration, len(via))
	for i, m := range via {
		clients.Go(func() {
			for ; moving.Err() == nil; time.Sleep(50 * time.Millisecond) {
				began := time.Now()
				if _, err := m.Propose(c.t.Context(), request("k", "v"), propose.Client); err != nil {
					c.t.Errorf("put through %s: %v", m.cfg.Name, err)
				}
				if took := time.Since(began); took > m.cfg.Heartbeat {
					stalls[i] += took
				}
			}
		})
	}
	time.Sleep(200 * time.Millisecond)
	if err := leader.MoveLeader(c.t.Context(), target); !errors.Is(err, context.DeadlineExceeded) {
		c.t.Errorf("the transfer returned %v", err)
	}
	moved()
	clients.Wait()
	return slices.Max(stalls)
}

func TestMoveToAMemberThatIsDownHoldsNoWrite(t *testing.T) {
	inSlowCluster(t, 3, true, func(t *testing.T, c *slowCluster) {
		leader, followers := c.members[c.leader()], c.followers()
		target := c.members[followers[0]].MemberID()
		c.kill(followers[0])
		if stall := c.stallDuringMove(leader, target, leader, c.members[followers[1]]); stall > 0 {
			t.Errorf("writes stalled for %v", stall)
		}
	})
}

func TestMoveWaitsForAMemberThatIsAboutToConnect(t *testing.T) {
	inSlowCluster(t, 3, true, func(t *testing.T, c *slowCluster) {
		leader, target := c.members[c.leader()], c.members[c.followers()[0]].MemberID()
		c.net.Isolate(target)
		time.AfterFunc(2*time.Second, c.net.Heal)
		if err := leader.MoveLeader(t.Context(), target); err != nil {
			t.Error(err)
		}
	})
}

func TestMoveThatFailsHoldsWritesOnceAndDropsNone(t *testing.T) {
	inSlowCluster(t, 3, true, func(t *testing.T, c *slowCluster) {
		leader, followers := c.members[c.leader()], c.followers()
		_, release := c.disks[followers[0]].stall(t)
		defer release()
		c.slow(followers[1], 850*time.Millisecond)
		put(t, leader, "slow commit", "v")
		c.slow(followers[1], 0)
		time.Sleep(time.Second)
		moving := c.members[followers[0]].MemberID()
		if stall := c.stallDuringMove(leader, moving, leader, c.members[followers[1]]); stall > 1200*time.Millisecond {
			t.Errorf("writes stalled for %v", stall)
		}
	})
}
