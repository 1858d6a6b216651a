//go:build integration || long

package replicate

import (
	"runtime"
	"testing"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
)

// A stalled follower acknowledges nothing, so what it has received is the leader's window.
func TestUnacknowledgedAppendsAreLimited(t *testing.T) {
	for name, c := range map[string]struct {
		queueBytes                  int64
		entryBytes, written, inward int
	}{
		"too many appends":              {0, 8, 65_540, 65_536},
		"within the follower's queue":   {1280 << 10, 500 << 10, 2, 2},
		"above the follower's queue":    {1280 << 10, 500 << 10, 5, 3},
		"entries larger than the queue": {1280 << 10, 1536 << 10, 2, 1},
	} {
		t.Run(name, func(t *testing.T) {
			cl := newCluster(t, 3, func(s *Settings) { s.AppendBytesMax = c.queueBytes })
			l := cl.elect()
			f, before := cl.others(l)[0], l.index
			f.stalled = true
			for range c.written {
				l.c.propose([]*raftpb.Entry{{Data: make([]byte, c.entryBytes)}})
				cl.run()
			}
			if sent := l.c.node.Status().Progress[f.c.set.ID].Next - 1 - before; sent != uint64(c.inward) {
				t.Errorf("%d of %d entries were sent, want %d", sent, c.written, c.inward)
			}
			f.stalled = false
			cl.run() // a dropped append would need a heartbeat
			if f.index != l.index {
				t.Errorf("the follower is at %d, the leader at %d", f.index, l.index)
			}
		})
	}
	if got := (Settings{}).withDefaults().inflightBytes(); got != 64<<20 {
		t.Errorf("the default is %d bytes", got)
	}
}

func TestEntriesHandedToApplyFollowTheQueueSize(t *testing.T) {
	const entryBytes = 1_000_000
	for _, c := range []struct {
		queueBytes, applyingBytes int64
		written, batch            int
	}{{2 << 20, 0, 2, 2}, {2 << 20, 0, 20, 2}, {8 << 20, 2 << 20, 20, 2}, {0, 0, 16, 16}, {0, 0, 20, 16}} {
		cl := newCluster(t, 1, func(s *Settings) { s.AppendBytesMax, s.ApplyingBytesMax = c.queueBytes, c.applyingBytes })
		l := cl.elect()
		before, entries := l.index, make([]*raftpb.Entry, c.written)
		for i := range entries {
			entries[i] = &raftpb.Entry{Data: make([]byte, entryBytes)}
		}
		l.slow = true
		l.c.propose(entries)
		cl.run()
		if got := len(l.work[0].batch.Entries); got != c.batch {
			t.Errorf("%+v: the first batch has %d entries", c, got)
		}
		l.slow = false
		cl.run()
		if l.index != before+uint64(c.written) {
			t.Errorf("%+v: %d entries were applied", c, l.index-before)
		}
	}
}

func TestFollowerNeedsASnapshotOnlyBeyondTheCatchUpEntries(t *testing.T) {
	const kept = 150
	for lag, want := range map[uint64]bool{kept - 1: false, kept + 2*cutEvery: true} {
		c := newCluster(t, 3, func(s *Settings) { s.CatchUpEntries = kept })
		l := c.elect()
		f := c.others(l)[0]
		c.write(l, 2*kept)
		c.isolate(f.c.set.ID)
		c.write(l, int(lag))
		c.heal()
		c.tick(3)
		if l.wants != want || (f.index == l.index) == want {
			t.Errorf("lag %d: snapshot wanted: %t, follower at %d of %d", lag, l.wants, f.index, l.index)
		}
	}
}

func TestFollowerCampaignsAfterOneToTwoElectionTimeouts(t *testing.T) {
	c := newCluster(t, 3, nil)
	f := c.others(c.elect())[0]
	c.tick(1)
	c.isolate(f.c.set.ID)
	timeout := f.c.set.ElectionTicks
	c.tick(timeout - 1)
	if f.c.node.BasicStatus().RaftState != raft.StateFollower {
		t.Error("a follower campaigns before the timeout")
	}
	c.tick(timeout + 1)
	if f.c.node.BasicStatus().RaftState == raft.StateFollower {
		t.Error("a follower does not campaign after twice the timeout")
	}
}

func TestOnlyAFollowerThatRespondsGetsMoreAppendsThanInEtcd(t *testing.T) {
	for name, silent := range map[string]bool{"stalled": false, "silent": true} {
		t.Run(name, func(t *testing.T) {
			cl := newCluster(t, 3, nil)
			l := cl.elect()
			f := cl.others(l)[0]
			f.stalled, cl.cut[[2]uint64{f.c.set.ID, l.c.set.ID}] = !silent, silent
			write := func(n int) {
				for range n {
					l.c.propose([]*raftpb.Entry{{Data: make([]byte, 8)}})
					cl.run()
				}
				cl.tick(2 * l.c.set.ElectionTicks)
			}
			write(inflightMessagesMin - 1)
			write(1)
			before := f.c.log.last()
			if before != l.c.log.last() {
				t.Fatalf("within etcd's window, the follower has %d of %d entries", before, l.c.log.last())
			}
			write(100)
			write(100)
			if behind := f.c.log.last() < l.c.log.last(); behind != silent {
				t.Errorf("the follower has %d of %d entries", f.c.log.last(), l.c.log.last())
			}
			f.stalled = false
			cl.heal()
			cl.tick(2)
			if f.index != l.index {
				t.Errorf("the follower is at %d, the leader at %d", f.index, l.index)
			}
		})
	}
}

func TestLeaderCopiesNoStatusForAMemberThatIsDown(t *testing.T) {
	cl := newCluster(t, 3, nil)
	l := cl.elect()
	cl.tick(1)
	cl.isolate(cl.others(l)[0].c.set.ID)
	for range 2 * inflightMessagesMin {
		l.c.propose([]*raftpb.Entry{{Data: make([]byte, 8)}})
		cl.run()
	}
	cl.tick(2 * l.c.set.ElectionTicks)
	if !l.c.standing.Leading {
		t.Fatal("the leader has stepped down")
	}
	if n := testing.AllocsPerRun(10, l.c.pauseSilentFollowers); n > 0 {
		t.Errorf("%v allocations at each tick, want none", n)
	}
}

func TestStalledFollowerServesFor35SecondsAt350PutsASecond(t *testing.T) {
	c := newCluster(t, 3, aheadOfDisk)
	l := c.elect()
	f := c.others(l)[0]
	f.stalled = true
	for range 350 {
		for range 35 {
			l.put(c, 1100)
		}
		c.tick(1)
	}
	if f.index != l.index || l.wants {
		t.Errorf("the follower has applied entry %d of %d; snapshot wanted: %t", f.index, l.index, l.wants)
	}
	if n := f.waitingResponses(); n > 8 {
		t.Errorf("%d responses wait for the disk", n)
	}
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	status := l.c.status()
	runtime.ReadMemStats(&after)
	if bytes := after.TotalAlloc - before.TotalAlloc; bytes > 32<<10 || len(status.Progress) != 3 {
		t.Errorf("a status of %d members takes %d bytes", len(status.Progress), bytes)
	}
}
