package tracer

import (
	"context"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"google.golang.org/grpc/codes"

	"sluice/tests/testkit/bubble"
	"sluice/tests/testkit/wait"
	"sluice/tracing"
)

const sampledParent = "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01"

func finishAfter(x *Tracer, c tracing.Context, took time.Duration, code codes.Code) {
	now := tracing.Clock()
	x.Finish(&tracing.Trip{Method: "call", Context: c, Arrived: now - int64(took), Ended: now, Code: uint32(code)})
}

func TestEverySlowRequestIsCountedAndTheWorstAreExported(t *testing.T) {
	for _, flood := range []codes.Code{codes.OK, codes.Unavailable} {
		bubble.Test(t, func(t *testing.T) {
			const requests, rare = 3000, 150 * time.Millisecond
			ms := newMembers(t, nil)
			ms.run(func() {
				for i := range time.Duration(requests) { // each is slower than all before it
					finishAfter(ms.tracers[0], tracing.Context{}, time.Second+i, flood)
					time.Sleep(time.Millisecond)
					if i == requests/2 {
						finishAfter(ms.tracers[0], tracing.Context{}, rare, codes.Unavailable-flood)
					}
				}
				time.Sleep(3 * time.Second)
			})
			if n := ms.sum(1, "sluice_slow_requests_total"); n != requests+1 {
				t.Errorf("counted %g slow requests", n)
			}
			want := []time.Duration{rare}
			for i := range time.Duration(tailPerSecond) {
				want = append(want, time.Second+requests-1-i)
			}
			for _, took := range want {
				if !slices.ContainsFunc(ms.spans[0].spans, func(s tracing.Span) bool {
					return s.Name == "call" && s.End-s.Start == int64(took)
				}) {
					t.Errorf("in a flood of %v, the request of %v was not exported", flood, took)
				}
			}
		})
	}
}

func TestTheRatioUsesOnlyWhatClientsLeave(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		const seconds, perSecond = 15, 500
		x := NewTracer(Config{Samples: 1_000_000, Spans: perSecond * spansPerRequest, Exporter: &kept{}})
		sampled := 0
		for i := range seconds * 1000 {
			wait.Advance(time.Millisecond)
			if x.Start("").Sampled {
				sampled++
			}
			if i%50 == 0 {
				sampled++
				if !x.Start(sampledParent).Sampled {
					t.Fatalf("a client's trace was shed after %d ms", i)
				}
			}
		}
		if sampled < seconds*perSecond || sampled > (seconds+1)*perSecond+1 {
			t.Errorf("%d requests were sampled", sampled)
		}
	})
}

// stuckBuffer is a SpanBuffer that never exports. Only one goroutine uses it at a time.
type stuckBuffer struct{ parts, bytes int64 }

func (b *stuckBuffer) Write([]tracing.Span, bool)    { b.parts++ }
func (b *stuckBuffer) Flush()                        {}
func (b *stuckBuffer) Backlog() (spans, bytes int64) { return 0, b.bytes }

func TestAFillingQueueShedsTheCommonestFirst(t *testing.T) {
	const queueBytes = 100 << 20
	for percent, want := range map[int64]string{10: "rcpo", 55: "cpo", 70: "po", 95: "o", 100: ""} {
		buffer, got := &stuckBuffer{bytes: percent << 20}, ""
		x := NewTracer(Config{Samples: 1_000_000, Spans: 1000, Buffer: buffer, QueueBytes: queueBytes})
		note := func(admitted bool, letter string) {
			if admitted {
				got += letter
			}
		}
		note(x.Start("").Sampled, "r")
		note(x.Start(sampledParent).Sampled, "c")
		x.Noticed(tracing.Context{Sampled: true}, 1, 1)
		fromPeers := int64(x.in.Backlog())
		note(fromPeers > 0, "p")
		finishAfter(x, tracing.Context{}, 1, codes.Internal)
		x.Close()
		_ = x.Run(t.Context())
		note(buffer.parts > fromPeers, "o")
		if got != want || x.pendingBytes.Load() != 0 {
			t.Errorf("at %d %%, of (r)atio, (c)lient, (p)eer and (o)utlier %q are admitted, want %q", percent, got, want)
		}
	}
}

func TestMembersWithFullQueuesDropTheSameTraces(t *testing.T) {
	tracer := func(percent int64) *Tracer {
		return NewTracer(Config{Buffer: &stuckBuffer{bytes: percent << 30}, QueueBytes: 100 << 30})
	}
	admits := func(x *Tracer, c tracing.Context) bool {
		before := x.in.Backlog()
		x.Noticed(c, 1, 1)
		return x.in.Backlog() > before
	}
	fuller, emptier := tracer(86), tracer(84)
	for range 1000 {
		c := tracing.NewTrace(rand.Uint64())
		c.Sampled = true
		if admits(fuller, c) && !admits(emptier, c) {
			t.Fatal("the member with more room dropped a trace that the other kept")
		}
	}
	if n := fuller.in.Backlog(); n == 0 || n == 1000 {
		t.Errorf("%d of 1000 were kept", n)
	}
}

func TestASlowPeerDoesNotMakeOutliersPileUp(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		ms := newMembers(t, func(c *Config) { c.Exporter = nil })
		x := ms.tracers[0]
		local := *x.home.Load()
		local.Ask = func(ctx context.Context, id uint64, question []byte) ([]byte, error) {
			time.Sleep(askMax * 9 / 10)
			return ms.ask(ctx, id, question)
		}
		x.Settle(local)
		ms.run(func() {
			for i := range uint64(20 * tailPerSecond) {
				x.Finish(new(ms.write(i+1, 101*time.Millisecond)))
				time.Sleep(time.Second / tailPerSecond)
			}
			if waiting := x.pendingBytes.Load() / ownPartBytes; waiting > 2*tailPerSecond {
				t.Errorf("%d requests wait for a verdict", waiting)
			}
		})
	})
}

func TestAPeerExportsItsPartOfASlowWriteOnceEvenIfItHadShedIt(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		ms := newMembers(t, func(c *Config) { c.Samples = 1_000_000 })
		trip := ms.write(7, 150*time.Millisecond)
		trip.Context = ms.tracers[0].Start("")
		ms.spans[2].full = true
		for i, x := range ms.tracers {
			ms.trails[i].Revisions.Record(7, trip.Revision)
			if i > 0 {
				x.Noticed(trip.Context.ForPeers(), 3, 7)
			}
		}
		ms.spans[2].full = false
		ms.run(func() {
			ms.tracers[0].Finish(&trip)
			time.Sleep(time.Second)
		})
		if got := ms.tree(); got != wholeWrite {
			t.Errorf("got\n%swant\n%s", got, wholeWrite)
		}
	})
}
