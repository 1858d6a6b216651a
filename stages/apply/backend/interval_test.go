package backend

import (
	"testing"
	"time"

	"sluice/tests/testkit/bubble"
	"sluice/tests/testkit/wait"
)

func TestOnlyAFewChangesWaitBeyondTheDefaultInterval(t *testing.T) {
	const ms = time.Millisecond
	for _, c := range []struct {
		name           string
		cfg            Config
		changes, bytes int
		trickle        time.Duration // for this long, another change follows in each interval
		want           time.Duration
	}{
		{"few", Config{DeferFew: true}, fewChanges - 11, 10, time.Minute, time.Second},
		{"few, then none", Config{DeferFew: true}, 1, 10, 0, 200 * ms},
		{"a trickle that ends", Config{DeferFew: true}, 1, 10, 500 * ms, 600 * ms},
		{"many", Config{DeferFew: true}, fewChanges, 10, 0, 100 * ms},
		{"large", Config{DeferFew: true}, 1, fewBytes, 0, 100 * ms},
		{"chosen at the start", Config{}, 1, 10, time.Minute, 100 * ms},
		{"tuned", Config{DeferFew: true, BatchInterval: 200 * ms}, 1, 10, time.Minute, 200 * ms},
	} {
		c.cfg.Path = dbPath(t)
		bubble.Test(t, func(t *testing.T) {
			r := start(t, c.cfg)
			for n := range c.changes {
				r.Writer().Put(Key, revKey(int64(n+1), 0), make([]byte, c.bytes))
			}
			var waited time.Duration
			for ; !r.SealWanted() && waited < time.Minute; waited += 100 * ms {
				if waited < c.trickle {
					r.Writer().Put(Key, revKey(int64(waited), 1), nil)
				}
				wait.Advance(100 * ms)
			}
			if waited != c.want {
				t.Errorf("%s: a commit is due after %v, want %v", c.name, waited, c.want)
			}
		})
	}
}
