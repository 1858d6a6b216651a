package member

import (
	"fmt"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"

	"go.uber.org/zap"

	"sluice/stages/propose"
	"sluice/stages/wire"
)

// defaults is a configuration with the daemon's default number of entries between two snapshots.
func defaults(tb testing.TB) Config {
	cfg := testConfig(tb, tb.TempDir(), Mailboxes{})
	cfg.SnapshotCount, cfg.SegmentBytes = 10_000, 0
	cfg.Logger = zap.NewNop()
	return cfg
}

// putter writes random-looking keys of a space of 20,000, 256 bytes each.
func putter(tb testing.TB, m *Member) func(n int) {
	value := make([]byte, 256)
	return func(n int) {
		r := wire.Request{Put: &wire.PutRequest{
			Key: fmt.Appendf(nil, "/registry/things/default/%08d", n*7919%20_000), Value: value,
		}}
		if res, err := m.Propose(tb.Context(), &r, propose.Client); err != nil || res.Err != nil {
			tb.Error(err, res.Err)
		}
	}
}

// many makes count puts from callers goroutines.
func many(put func(n int), callers, count int) {
	var next atomic.Int64
	var all sync.WaitGroup
	for range callers {
		all.Go(func() {
			for n := next.Add(1); n <= int64(count); n = next.Add(1) {
				put(int(n))
			}
		})
	}
	all.Wait()
}

// How often a lone put wakes the stages. Each turn is a hand-off between two threads when nothing else runs, and
// costs more than what it does: propose, replicate, persist, replicate, apply are the least there can be. What
// a put leaves behind - the commit index for the disk, the acknowledgement of apply, events that nobody
// watches - is taken along by the next one, or by a tick.
func TestTurnsPerPut(t *testing.T) {
	m := run(t, defaults(t))
	defer stop(t, m)
	put := putter(t, m)
	put(0)
	turns := func() map[string]uint64 {
		n := map[string]uint64{}
		for _, s := range m.meters.all() {
			n[s.Name()] = s.Batches()
		}
		for _, box := range m.mailboxes() {
			if st := box.Stats(); st.Name == "replicate-ticks" {
				n["ticks"] = st.Batches
			}
		}
		return n
	}
	before := turns()
	const puts = 500
	for n := range puts {
		put(n)
	}
	after := turns()
	ticks := int(after["ticks"]-before["ticks"]) + 1
	for name, each := range map[string]int{"propose": 1, "replicate": 2, "persist": 1, "apply": 1, "watch": 0} {
		// A tick is a turn, and what it sets free another one or two.
		if got, most := int(after[name]-before[name]), each*puts+3*ticks+puts/50; got > most {
			t.Errorf("%s: %d turns for %d puts and %d ticks, want %d at most", name, got, puts, ticks, most)
		}
	}
}

// BenchmarkPut is the pipeline without a transport, at several numbers of callers. us/put is CPU.
func BenchmarkPut(b *testing.B) {
	for _, callers := range []int{1, 64, 1000} {
		b.Run(fmt.Sprintf("callers=%d", callers), func(b *testing.B) {
			m, err := New(b.Context(), defaults(b))
			if err != nil {
				b.Fatal(err)
			}
			m.Start(b.Context())
			<-m.Ready()
			put := putter(b, m)
			many(put, 64, 20_000)
			b.ReportAllocs()
			b.ResetTimer()
			began := processCPU(b)
			syncs := m.meters.persist.Meter().Batches()
			many(put, callers, b.N)
			b.ReportMetric(float64(processCPU(b)-began)/1000/float64(b.N), "us/put")
			b.ReportMetric(float64(m.meters.persist.Meter().Batches()-syncs)/float64(b.N), "syncs/put")
			b.StopTimer()
			if err := m.Stop(b.Context()); err != nil {
				b.Fatal(err)
			}
		})
	}
}

// processCPU is the CPU time of this process in nanoseconds.
func processCPU(tb testing.TB) int64 {
	var u syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &u); err != nil {
		tb.Fatal(err)
	}
	return u.Utime.Nano() + u.Stime.Nano()
}
