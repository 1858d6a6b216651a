//go:build integration || long

package tracer

import (
	"math/rand/v2"
	"testing"
	"time"

	"sluice/tracing"
)

// Whatever the stamps say, and whichever are missing, the parts follow on each other from the arrival to the end.
func TestPartsAddUp(t *testing.T) {
	r := rand.New(rand.NewPCG(5, 7))
	at := func() int64 {
		if r.IntN(4) == 0 {
			return 0
		}
		return r.Int64N(1000)
	}
	one := func() tracing.Stamp {
		return tracing.Stamp{
			In: at(), Out: at(), Write: time.Duration(r.Int64N(500)), Sync: time.Duration(r.Int64N(500) - 50), First: 5, Last: 5,
			Peer: r.Uint64N(3), Term: 2,
		}
	}
	some := func() (list []tracing.Stamp) {
		for range r.IntN(3) {
			list = append(list, one())
		}
		return list
	}
	for range 50_000 {
		trip := tracing.Trip{
			Arrived: 1 + r.Int64N(100), Queued: at(), Taken: at(), Handed: at(), Done: at(), Joined: at(), Confirmed: at(),
			Published: at(), Admitted: at(), Read: at(), Index: r.Uint64N(2), Code: r.Uint32N(2), Round: r.Uint64N(2),
		}
		trip.Ended = trip.Arrived + r.Int64N(1000)
		own := Story{
			Member: 1, Append: one(), Persist: one(), Commit: one(), Apply: one(), Persisted: some(), Applied: some(),
			Acks: some(), Round: one(),
		}
		e := evidence{trip: &trip, own: own, self: 1, leader: r.Uint64N(3), others: []Story{{Member: 2, Append: one(), Persist: one(), Acks: some()}}}
		e.catch = Story{Append: one(), Persist: one(), Commit: one(), Apply: one()}
		last := trip.Arrived
		pieces := way(&trip, &own)
		for _, p := range pieces {
			if p.from != last || p.to <= p.from {
				t.Fatalf("%+v\n%+v\npieces %+v", trip, own, pieces)
			}
			last = p.to
		}
		if last != trip.Ended {
			t.Fatalf("ends at %d, want %d: %+v\n%+v\n%+v", last, trip.Ended, pieces, trip, own)
		}
		e.verdict(pieces)
	}
}
