package watch

import (
	"fmt"
	"testing"
	"testing/synctest"

	"sluice/tests/testkit/bubble"
	"sluice/tracing"
)

// gaugeFunc is a gauge that calls a function with every value.
type gaugeFunc struct {
	tracing.Gauge
	set func(float64)
}

func (g gaugeFunc) Set(v float64) { g.set(v) }

func TestEventsAreDeliveredWhileTheWatchersOfAClosedStreamAreRemoved(t *testing.T) {
	const many = 6000
	for name, request := range map[string]func(i int) CreateRequest{
		"distinct prefixes": func(i int) CreateRequest {
			return CreateRequest{Key: fmt.Appendf(nil, "k%d/", i), End: fmt.Appendf(nil, "k%d0", i)}
		},
		"one key":      func(int) CreateRequest { return CreateRequest{Key: []byte("k"), ProgressNotify: true} },
		"future start": func(i int) CreateRequest { return CreateRequest{Key: []byte("k"), Start: int64(3 + i%4)} },
	} {
		t.Run(name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				watchers, turn := 0, make(chan struct{})
				w := newWorld(t, 100, func(c *Config) {
					c.Metrics.Watchers = gaugeFunc{tracing.Nop, func(v float64) {
						removed := watchers - int(v)
						watchers = int(v)
						if removed > 0 {
							<-turn
						}
					}}
				})
				defer w.close()
				defer close(turn)
				leaving, staying := w.stage.Open(StreamConfig{}), w.stage.Open(StreamConfig{})
				for i := range many {
					w.create(leaving, request(i))
					w.next(leaving)
				}
				w.create(staying, CreateRequest{Key: []byte("k")})
				w.next(staying)
				leaving.Close()
				for range 2 {
					synctest.Wait()
					if watchers < many/2 {
						t.Fatalf("an event waits for the removal of %d watchers", many+1-watchers)
					}
					w.change(op{"k", []byte("v")})
					turn <- struct{}{}
					w.next(staying)
				}
				for synctest.Wait(); watchers > 1; synctest.Wait() { // no input and no tick is needed for the rest
					select {
					case turn <- struct{}{}:
					default:
						t.Fatalf("%d watchers are left", watchers)
					}
				}
			})
		})
	}
}
