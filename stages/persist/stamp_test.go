package persist

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"sluice/stages/persist/wal/fault"
	"sluice/tests/testkit/bubble"
	"sluice/tracing"
)

// A batch's stamp says which entries it made durable, and how long the disk wrote and synced, whether what waited
// went in one part or, being more than a part holds, in several.
func TestStampsOfBatches(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		begin := time.Now()
		r := start(t, context.Background(), fault.New(), 10, func() int64 { return int64(time.Since(begin)) })
		synctest.Wait()
		r.disk.Before(func(op fault.Op) error {
			switch op.Kind {
			case fault.Write:
				time.Sleep(3 * time.Millisecond)
			case fault.Sync:
				time.Sleep(20 * time.Millisecond)
			}
			return nil
		})
		huge := appendOf(4, 5, 3, 1)
		for _, e := range huge.Entries {
			e.Data = make([]byte, BatchBytesMax/2+1)
		}
		r.put(t, appendOf(1, 1, 0, 1))
		synctest.Wait() // it is on the disk when the others come
		r.put(t, appendOf(2, 2, 1, 1), appendOf(3, 3, 2, 1), huge, appendOf(6, 6, 4, 1), appendOf(6, 7, 4, 1))
		r.stop(t)

		const ms = int64(time.Millisecond)
		first := tracing.Stamp{Term: 1, First: 1, Last: 1, Count: 1, Depth: 1}
		for _, want := range []struct {
			index uint64
			stamp tracing.Stamp
		}{
			{1, first},
			{2, tracing.Stamp{Term: 1, First: 2, Last: 5, Count: 4, Depth: 5}},
			{5, tracing.Stamp{Term: 1, First: 2, Last: 5, Count: 4, Depth: 5}},
			{7, tracing.Stamp{Term: 1, First: 6, Last: 7, Count: 3, Depth: 5}},
		} {
			got, ok := r.trail.Find(want.index)
			if took := got.Out - got.In; !ok || int64(got.Write+got.Sync) > took || took < 20*ms || got.Sync < 20*time.Millisecond {
				t.Errorf("entry %d: found %t, written in %v, synced in %v, all of it in %v",
					want.index, ok, got.Write, got.Sync, time.Duration(took))
			}
			if want.index != 5 && want.index != 2 && (got.Write != 3*time.Millisecond || got.Sync != 20*time.Millisecond) {
				t.Errorf("entry %d: written in %v, synced in %v", want.index, got.Write, got.Sync)
			}
			got.In, got.Out, got.Write, got.Sync, got.Bytes = 0, 0, 0, 0, 0
			if got != want.stamp {
				t.Errorf("entry %d\n got %+v\nwant %+v", want.index, got, want.stamp)
			}
		}
	})
}
