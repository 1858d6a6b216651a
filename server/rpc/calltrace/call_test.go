package calltrace

import (
	"context"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"sluice/tests/testkit/bubble"
	"sluice/tests/testkit/wait"
	"sluice/tracing"
	"sluice/tracing/tracer"
)

const method = "/service/Method"

// recorder is a tracer and the spans that it has exported.
type recorder struct {
	*tracer.Tracer
	spans []tracing.Span
}

func newRecorder(slow time.Duration) *recorder {
	r := new(recorder)
	r.Tracer = tracer.NewTracer(tracer.Config{Exporter: r, Spans: 1 << 30, Slow: slow})
	r.Settle(tracer.Home{
		ID: 1, Trails: tracing.NewTrails(0), Leader: func() uint64 { return 1 },
		Members: func() []tracer.Fellow { return nil },
	})
	return r
}

func (*recorder) Room() bool                    { return true }
func (r *recorder) Export(spans []tracing.Span) { r.spans = append(r.spans, spans...) }

// names closes the tracer and returns the names of the spans, except those of stages.
func (r *recorder) names() (names []string) {
	r.Close()
	_ = r.Run(context.Background()) // ends with mailbox.ErrClosed
	for _, s := range r.spans {
		if s.Name != "handler" {
			names = append(names, s.Name)
		}
	}
	return names
}

func withParent(ctx context.Context, flags string) context.Context {
	header := "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-" + flags
	return metadata.NewIncomingContext(ctx, metadata.Pairs(Traceparent, header))
}

var read = Describe(func() tracing.Operation { return tracing.Operation{Name: "range"} })

func TestOnlyTheStepsOfALongCallCanBeSlow(t *testing.T) {
	for flags, want := range map[string][]string{
		"01": {"range", "wait", "service/Method", "range"}, // the slow step waits for its verdict
		"00": {"service/Method", "range"},                  // the slow step, as a call of its own
	} {
		bubble.Test(t, func(t *testing.T) {
			r := newRecorder(time.Second)
			ctx, call := Long(withParent(t.Context(), flags), r.Tracer, method)
			_, step := Step(ctx, read)
			step.End(nil, 0)
			span := Wait(ctx, "wait")
			wait.Advance(time.Hour)
			span.End(nil, 0)
			_, step = Step(ctx, read)
			wait.Advance(2 * time.Second)
			step.End(nil, 0)
			call.End(status.Error(codes.DeadlineExceeded, "the client gave up"), 0)
			if got := r.names(); !slices.Equal(got, want) {
				t.Errorf("flags %s: spans %v, want %v", flags, got, want)
			}
			if slow := r.Slow(); len(slow) != 1 || slow[0].Took != 2*time.Second || slow[0].Method != method {
				t.Errorf("flags %s: slow requests %+v", flags, slow)
			}
		})
	}
}

func TestAStreamAddsABoundedNumberOfSpansToItsTrace(t *testing.T) {
	steps, requests := newRecorder(0), newRecorder(0)
	ctx, observe := Long(withParent(t.Context(), "01"), steps.Tracer, method)
	_, renewals := Long(withParent(t.Context(), "01"), requests.Tracer, method)
	for range 3 * joinedMax {
		Wait(ctx, "wait").End(nil, 0)
		var trip tracing.Trip
		renewals.Request(&trip, nil, tracing.Clock())
		End(renewals, requests.Tracer, &trip, nil, 0)
	}
	observe.End(nil, 0)
	renewals.End(nil, 0)
	if s, r := len(steps.names()), len(requests.names()); s != joinedMax+1 || r != joinedMax {
		t.Errorf("%d spans of a call with steps and %d of a stream of requests", s, r)
	}
}

func TestAnUnsampledRequestOnAStreamDoesNotAllocate(t *testing.T) {
	r, phases, leases := newRecorder(time.Hour), new(tracing.Phases), tracing.NewTrails(0).Leases
	for _, ctx := range []context.Context{t.Context(), withParent(t.Context(), "00")} {
		ctx, call := Long(ctx, r.Tracer, method)
		ctx, trip := tracing.WithPhases(ctx, phases), new(tracing.Trip)
		if n := testing.AllocsPerRun(100, func() {
			phases.Reset()
			leases.Served(ctx, 7, tracing.Clock(), tracing.Clock())
			call.Request(trip, read, tracing.Clock())
			trip.Phases = phases
			End(ctx, r.Tracer, trip, nil, 0)
		}); n != 0 {
			t.Errorf("%v allocations", n)
		}
	}
}

func TestADerivedContextEndsWithTheCall(t *testing.T) {
	inner, cancel := context.WithCancel(t.Context())
	ctx, call := Unary(inner, newRecorder(0).Tracer, method, nil)
	derived, stop := context.WithCancel(ctx)
	defer stop()
	if TripOf(derived) != &call.trip || TripOf(inner) != nil {
		t.Error("the trip is not found")
	}
	cancel()
	<-derived.Done()
}

func TestLongKeysAreShortened(t *testing.T) {
	long := strings.Repeat("k", keyBytesMax)
	for key, want := range map[string]string{"": "", long: long, long + "k": long + "..."} {
		if got := Key("key", []byte(key)).Text; got != want {
			t.Errorf("a key of %d bytes is shown with %d", len(key), len(got))
		}
	}
}
