package tracing

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"
)

// A trail forgets the oldest stamps first, and gives back the newest that covers the key.
func TestTrail(t *testing.T) {
	trail := NewTrail(3 * 200) // stamps are smaller than 200 bytes: at least three
	for i := range uint64(trail.most) + 2 {
		trail.Record(Stamp{First: 10 * i, Last: 10*i + 9, In: int64(i)})
	}
	if _, ok := trail.Find(15); ok {
		t.Error("the second oldest of two too many is still there")
	}
	if st, ok := trail.Find(20); !ok || st.In != 2 {
		t.Errorf("found %+v %t for the oldest that is left", st, ok)
	}
	trail.Record(Stamp{First: 25, Last: 35, In: 99})
	if st, ok := trail.Find(30); !ok || st.In != 99 {
		t.Errorf("found %+v %t, want the newest of two", st, ok)
	}
	var ins []int64
	trail.Each(30, func(st Stamp) bool { ins = append(ins, st.In); return true })
	if len(ins) != 2 || ins[0] != 99 || ins[1] != 3 {
		t.Errorf("stamps that cover 30: %v", ins)
	}
	var none *Trail
	none.Record(Stamp{})
	if _, ok := none.Find(1); ok {
		t.Error("a nil trail has found something")
	}
}

// Whatever the order in which stamps came, a look at a trail finds what a look at all of its stamps finds.
func TestTrailFindsAll(t *testing.T) {
	r := rand.New(rand.NewPCG(3, 4))
	for range 300 {
		trail := NewTrail((1 + r.IntN(40)) * 128)
		var all []Stamp
		next := uint64(1)
		for i := range int64(1 + r.IntN(120)) {
			st := Stamp{First: next, Last: next + r.Uint64N(3), Out: i}
			next = st.Last + 1
			switch r.IntN(12) {
			case 0: // an entry is replaced, another member says the same
				next = 1 + r.Uint64N(next)
			case 1:
				st.First = 1
			}
			trail.Record(st)
			all = append(all, st)
		}
		all = all[len(all)-len(trail.ring):]
		for key := uint64(1); key < next+3; key++ {
			since := r.Int64N(80)
			var got, want []Stamp
			trail.EachSince(key, since, func(st Stamp) bool { got = append(got, st); return true })
			for _, st := range slices.Backward(all) {
				if st.First <= key && key <= st.Last && st.Out >= since {
					want = append(want, st)
				}
			}
			if !slices.Equal(got, want) {
				t.Fatalf("key %d since %d of %+v\n got %+v\nwant %+v", key, since, all, got, want)
			}
		}
	}
}

func TestTrailGrowsOnlyToKeepRecentStamps(t *testing.T) {
	trails := NewTrails(0)
	var all []Stamp
	var now int64
	record := func(length, interval time.Duration) (bytes int64) {
		for range length / interval {
			now += int64(interval)
			all = append(all, Stamp{First: uint64(len(all) + 1), Last: uint64(len(all) + 1), Out: now})
			trails.Flush.Record(all[len(all)-1])
		}
		for _, want := range all[max(len(all)-trails.Flush.most, 0):] {
			if got, _ := trails.Flush.Find(want.First); got != want && now-want.Out < int64(trailReach) {
				t.Fatalf("found %+v, want %+v", got, want)
			}
		}
		return trails.Bytes()
	}
	if early, late := record(30*time.Minute, time.Second), record(2*time.Hour, time.Second); late != early {
		t.Errorf("a steady load grew the trail from %d to %d bytes", early, late)
	}
	record(time.Second, time.Millisecond) // the ring has wrapped when this burst makes it grow
	if bytes := record(time.Minute, time.Millisecond); bytes > TrailBytes {
		t.Errorf("the trail takes %d bytes, want at most %d", bytes, TrailBytes)
	}
}
