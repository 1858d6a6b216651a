package export

import (
	"context"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	tracepb "go.opentelemetry.io/proto/otlp/trace/v1"
	"go.uber.org/zap"
	"google.golang.org/protobuf/proto"

	"sluice/tests/testkit/bubble"
	"sluice/tests/testkit/wait"
	"sluice/tracing"
	"sluice/tracing/metrics"
)

func run(t *testing.T, upload func() Result) *Queue {
	q := New(Config{
		InFlightMax: 4, Logger: zap.NewNop(), Metrics: metrics.New(false).Trace,
		Upload: func(context.Context, []*tracepb.ResourceSpans) Result { return upload() },
	})
	ended := make(chan error)
	go func() { ended <- q.Run(t.Context()) }()
	t.Cleanup(func() { <-ended })
	return q
}

// write adds about 2 KiB, perSecond times a second.
func write(q *Queue, perSecond, seconds int) {
	spans := []tracing.Span{{Name: strings.Repeat("x", 2000)}}
	for range perSecond * seconds {
		q.Write(spans, true)
		q.Flush()
		time.Sleep(time.Second / time.Duration(perSecond))
	}
}

func TestASlowCollectorGetsSeveralExportsAtOnce(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		q := run(t, func() Result {
			time.Sleep(800 * time.Millisecond)
			return Result{}
		})
		write(q, 1500, 5)
		wait.Advance(2 * time.Second)
		spans, bytes := q.Backlog()
		if n := metrics.Value(q.cfg.Metrics.Requests.WithLabelValues("exported")); n != 7500 || spans != 0 || bytes != 0 {
			t.Errorf("%g exported, %d spans and %d bytes left", n, spans, bytes)
		}
	})
}

func TestExportsPauseAfterAFailure(t *testing.T) {
	for requested, want := range map[time.Duration]int64{0: 6, 40 * time.Second: 2} {
		bubble.Test(t, func(t *testing.T) {
			var exports atomic.Int64
			write(run(t, func() Result {
				exports.Add(1)
				return Result{Failed: true, Delay: requested}
			}), 10, 60)
			if exports.Load() != want {
				t.Errorf("%d exports in a minute with a requested delay of %v, want %d", exports.Load(), requested, want)
			}
		})
	}
}

func TestSpansOfEveryLengthDecode(t *testing.T) {
	var e encoder
	for i := range 2 * textBytesMax {
		n := i / 2 // the second time, the attributes are cached
		a := tracing.Attr{Key: "key", Text: strings.Repeat("k", n), Form: tracing.Words}
		var got tracepb.ScopeSpans
		err := proto.Unmarshal(e.appendSpan(nil, &tracing.Span{Attrs: []tracing.Attr{a, a, a, a, a}}), &got)
		if err != nil || got.Spans[0].Attributes[4].Value.GetStringValue() != a.Text {
			t.Fatalf("attributes of %d bytes: %v", n, err)
		}
	}
}

func TestExportedSpanEndsAfterItStarts(t *testing.T) {
	var e encoder
	for end, want := range map[int64]uint64{99: 101, 100: 101, 150: 150} {
		var got tracepb.ScopeSpans
		err := proto.Unmarshal(e.appendSpan(nil, &tracing.Span{Start: 100, End: end}), &got)
		if err != nil || got.Spans[0].EndTimeUnixNano != want {
			t.Errorf("a span from 100 to %d: got %v, %v; want the end %d", end, got.Spans, err, want)
		}
	}
}
