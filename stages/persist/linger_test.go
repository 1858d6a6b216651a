//go:build integration || long

package persist

import (
	"testing"
	"testing/synctest"
	"time"

	"sluice/stages/persist/wal/fault"
	"sluice/tests/testkit/bubble"
	"sluice/tests/testkit/wait"
)

// writers are clients of a log whose syncs take a while, in virtual time.
type writers struct {
	clients int
	sync    time.Duration
	back    time.Duration // a client writes again so long after its answer
	every   time.Duration // or else so long after its last write, whatever has become of it
	linger  time.Duration
}

// latency is the mean time that a write takes.
func (w writers) latency(t *testing.T) (mean time.Duration) {
	const step, writes = 250 * time.Microsecond, 1000
	bubble.Test(t, func(t *testing.T) {
		begin := time.Now()
		r := start(t, t.Context(), fault.New(), 100, func() int64 { return int64(time.Since(begin)) })
		r.stage.SetLinger(w.linger)
		r.disk.Before(func(op fault.Op) error {
			if op.Kind == fault.Sync {
				time.Sleep(w.sync)
			}
			return nil
		})
		var due, sent []time.Duration
		for n := range w.clients {
			due = append(due, time.Duration(n)*step)
		}
		for answered := 0; answered < writes; wait.Advance(step) {
			synctest.Wait()
			now := time.Since(begin)
			if stalled, inHand := r.stage.Stalled(), r.box.Stats().InHand; inHand < stalled {
				t.Errorf("the disk has taken %v, the mailbox's meter says %v", stalled, inHand)
			}
			for last := int(r.acks.sum().LastIndex); answered < last; answered++ {
				mean += (now - sent[answered]) / writes
				if w.every == 0 {
					due = append(due, now+w.back)
				}
			}
			for ; len(due) > 0 && due[0] <= now; due = due[1:] {
				sent = append(sent, now)
				r.put(t, appendOf(uint64(len(sent)), uint64(len(sent)), 0, 0))
				synctest.Wait()
				if w.every != 0 {
					due = append(due, now+w.every)
				}
			}
		}
		r.stop(t)
	})
	return mean
}

// On a slow disk clients that write again at once come to share one sync. Nobody else loses by it.
func TestLinger(t *testing.T) {
	const ms = time.Millisecond
	for name, c := range map[string]struct {
		writers
		least, most float64 // of the latency without
	}{
		"back at once":      {writers{clients: 8, sync: 10 * ms, back: ms}, 0.5, 0.6},
		"back too late":     {writers{clients: 8, sync: 10 * ms, back: 7 * ms}, 0.7, 1.03},
		"at their own pace": {writers{clients: 1, sync: 10 * ms, every: 3 * ms}, 0.97, 1.03},
		"alone":             {writers{clients: 1, sync: 4 * ms, back: ms}, 1, 1},
		"fast disk":         {writers{clients: 8, sync: 2 * ms, back: ms / 2}, 1, 1.01},
	} {
		t.Run(name, func(t *testing.T) {
			without := c.latency(t)
			c.linger = LingerDefault
			with := c.latency(t)
			if ratio := float64(with) / float64(without); ratio < c.least || ratio > c.most {
				t.Errorf("a write takes %v, %v without lingering: want %v to %v of that", with, without, c.least, c.most)
			}
		})
	}
}
