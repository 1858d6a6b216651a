package otlp

import (
	"context"
	"math"
	"testing"
	"time"

	collector "go.opentelemetry.io/proto/otlp/collector/trace/v1"
	tracepb "go.opentelemetry.io/proto/otlp/trace/v1"
	"google.golang.org/protobuf/proto"

	"sluice/tracing"
	"sluice/tracing/tracer"
)

// marshalling is a collector's client that does what the real ones do up to their connection.
type marshalling struct{ done chan int }

func (marshalling) Start(context.Context) error { return nil }
func (marshalling) Stop(context.Context) error  { return nil }

func (m marshalling) UploadTraces(_ context.Context, list []*tracepb.ResourceSpans) error {
	data, err := proto.Marshal(&collector.ExportTraceServiceRequest{ResourceSpans: list})
	m.done <- len(data)
	return err
}

// BenchmarkSampledPut is all that a sampled write costs on the member that was asked, but for its stamps and the
// connection to the collector.
func BenchmarkSampledPut(b *testing.B) {
	trails := tracing.NewTrails(0)
	now := tracing.Clock()
	const us = int64(time.Microsecond)
	for i := range uint64(3000) { // as many batches as there may be before it is told of
		st := tracing.Stamp{Term: 3, First: i + 1, Last: i + 1, In: now + 30*us, Out: now + 40*us, Count: 1, Depth: 1, Bytes: 100}
		trails.Append.Record(st)
		st.In, st.Out, st.Write, st.Sync = now+50*us, now+200*us, 20*time.Microsecond, 90*time.Microsecond
		trails.Persist.Record(st)
		trails.Commit.Record(tracing.Stamp{Term: 3, First: i + 1, Last: i + 1, In: now, Out: now + 210*us})
		trails.Apply.Record(tracing.Stamp{Term: 3, First: i + 1, Last: i + 1, In: now + 220*us, Out: now + 230*us, Count: 1})
		trails.Flush.Record(tracing.Stamp{First: 1, Last: i + 1, In: now + 300*us, Out: now + 900*us})
	}
	c := marshalling{make(chan int, 1<<16)}
	e, err := newExporter(Config{}, c)
	if err != nil {
		b.Fatal(err)
	}
	x := tracer.NewTracer(tracer.Config{
		Name: "m1", Address: "localhost", Port: 2379, Samples: 1_000_000, Spans: math.MaxInt, Mailbox: b.N,
		Buffer: e.Buffer(), QueueBytes: 1 << 40,
	})
	x.Settle(tracer.Home{
		ID: 1, Trails: trails, Leader: func() uint64 { return 1 }, Members: func() []tracer.Fellow { return nil },
	})
	b.ReportAllocs()
	b.ResetTimer()
	for range b.N { // not b.Loop, whose time ends before what is told of later
		trip := tracing.Trip{
			Method: "/etcdserverpb.KV/Put", Client: "127.0.0.1:5", Context: x.Start(""), Arrived: now, Queued: now + 5*us,
			Taken: now + 10*us, Handed: now + 20*us, Done: now + 240*us, Ended: now + 250*us, Term: 3, Index: 10, Revision: 9, Bytes: 77,
		}
		x.Finish(&trip)
	}
	x.Close()
	_ = x.Run(context.Background())
	e.Close()
	_ = e.Run(context.Background())
}
