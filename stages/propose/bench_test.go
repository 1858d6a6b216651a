package propose

import (
	"errors"
	"fmt"
	"testing"

	"go.etcd.io/raft/v3/raftpb"

	"sluice/stages/wire"
)

// BenchmarkPut takes a put through admission, encoding, batching and the delivery of its result, by the number of
// concurrent callers. It steps the stage on one goroutine, so the scheduler's work is left out.
func BenchmarkPut(b *testing.B) {
	for _, callers := range []int{1, 100} {
		b.Run(fmt.Sprint("batch", callers), func(b *testing.B) {
			f := &fakeRaft{}
			s := New(Config{
				MemberID: 0xff07, StartMillis: 1, Clock: func() int64 { return 1 },
				ClientMessages: 1000, SystemMessages: 100, Replicate: f, Progress: f,
			})
			var results []wire.Result
			f.onBatch = func(entries []*raftpb.Entry) {
				f.entries, results = f.entries[:0], results[:0]
				for _, e := range entries {
					results = append(results, wire.Result{ID: entryID(e)})
				}
				s.Complete(results)
			}
			s.Standing(leading)
			p, r, ctx, waiting := NewStepper(s), put("key0000001", string(make([]byte, 256))), b.Context(), 0
			check := func(err error) {
				if err != nil {
					b.Fatal(err)
				}
			}
			done := func(_ wire.Result, err error) {
				check(err)
				waiting--
			}
			b.ReportAllocs()
			for b.Loop() {
				check(p.Propose(ctx, r, "", done))
				waiting++
				if waiting < callers {
					continue
				}
				for p.LoopRunnable() || p.ForwarderRunnable() {
					check(errors.Join(p.StepLoop(ctx), p.StepForwarder(ctx)))
				}
				p.Deliver()
				if waiting > 0 {
					b.Fatalf("%d puts have no result", waiting)
				}
			}
		})
	}
}
