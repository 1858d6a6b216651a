package persist

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"sluice/runtime/bubble"
	"sluice/stages/persist/wal/fault"
)

// pairingLoad is a load on a log whose syncs take a step, in virtual time.
type pairingLoad struct {
	clients int           // that write again a millisecond after their response
	every   time.Duration // or else the interval between independent writes
	crowd   bool          // one large batch comes first
	linger  time.Duration
}

// run returns the syncs of 1,000 writes, and their mean latency.
func (l pairingLoad) run(t *testing.T) (syncs int64, mean time.Duration) {
	t.Helper()
	const step, writes = 250 * time.Microsecond, 1000
	var synced atomic.Int64
	bubble.Test(t, func(t *testing.T) {
		begin := time.Now()
		r := start(t, t.Context(), fault.New(), 100, func() int64 { return int64(time.Since(begin)) })
		r.stage.SetLinger(l.linger)
		first := uint64(1)
		if l.crowd {
			r.put(t, appendOf(1, crowdEntries, 0, 0))
			synctest.Wait()
			first += crowdEntries
		}
		r.disk.Before(func(op fault.Op) error {
			if op.Kind == fault.Sync {
				synced.Add(1)
				time.Sleep(step)
			}
			return nil
		})
		var due, sent []time.Duration
		for n := range max(l.clients, 1) {
			due = append(due, time.Duration(n)*2*step)
		}
		for done := uint64(0); done < writes; time.Sleep(step) {
			synctest.Wait()
			now := time.Since(begin)
			for ; first+done <= r.acks.sum().LastIndex; done++ {
				mean += (now - sent[done]) / writes
				if l.clients > 0 {
					due = append(due, now+time.Millisecond)
				}
			}
			for ; len(due) > 0 && due[0] <= now; due = due[1:] {
				index := first + uint64(len(sent))
				r.put(t, appendOf(index, index, 0, 0))
				synctest.Wait()
				if sent = append(sent, now); l.clients == 0 {
					due = append(due, now+l.every)
				}
			}
		}
		r.stop(t)
	})
	return synced.Load(), mean
}

func TestOnlyACrowdOfWritersWaitsForPairs(t *testing.T) {
	const ms = time.Millisecond
	for name, c := range map[string]struct {
		pairingLoad
		syncs float64       // at most, as a share of those without waiting
		delay time.Duration // at most, on average
	}{
		"a busy crowd":             {pairingLoad{every: ms, crowd: true}, 0.51, ms * 51 / 100},
		"a crowd that writes less": {pairingLoad{every: 5 * ms, crowd: true}, 1, ms / 30},
		"one client after a crowd": {pairingLoad{clients: 1, crowd: true}, 1, ms / 30},
		"one client":               {pairingLoad{clients: 1}, 1, 0},
		"five clients":             {pairingLoad{clients: 5, crowd: true}, 1, ms / 3},
		"three clients":            {pairingLoad{clients: 3}, 1, 0},
	} {
		t.Run(name, func(t *testing.T) {
			syncsWithout, without := c.run(t)
			c.linger = LingerDefault
			syncs, with := c.run(t)
			if float64(syncs) > c.syncs*float64(syncsWithout) || with-without > c.delay {
				t.Errorf("%d syncs and %v a write, but %d and %v without waiting", syncs, with, syncsWithout, without)
			}
		})
	}
}

func TestALoneEntryWaitsOnlySoonAfterACrowdAndOnlyIfSyncsCostTime(t *testing.T) {
	const ms, start = time.Millisecond, -time.Hour // the clock's origin is arbitrary
	for name, c := range map[string]struct {
		entries           int
		took, after, want time.Duration
	}{
		"a crowd":            {crowdEntries, ms, crowdMemory - 1, pairingWaitMax},
		"an earlier crowd":   {crowdEntries, ms, crowdMemory, 0},
		"a few writers":      {crowdEntries - 1, ms, 0, 0},
		"a very fast disk":   {crowdEntries, ms / 100, 0, pairingSyncs * ms / 100},
		"a log without sync": {crowdEntries, 0, 0, 0},
	} {
		var p pairing
		p.synced(c.entries, c.took, int64(start))
		if got := p.wait(1, int64(start+c.after), LingerDefault); got != c.want {
			t.Errorf("%s: a lone entry waits for %v, want %v", name, got, c.want)
		}
	}
}
