package tracer

import (
	"testing"

	"sluice/internal/gates"
	"sluice/tracing"
)

func TestWaitForTheDatabaseWriterIsBlamedOnTheDiskWithoutExport(t *testing.T) {
	applying := Story{Append: stamp(3, 4), Persist: disk(4, 6, 1, 1), Commit: stamp(1, 7), Apply: stamp(8, 208)}
	committed := Story{Append: stamp(3, 4), Persist: disk(4, 6, 1, 1), Commit: stamp(1, 7), Apply: stamp(207, 208)}
	quorum := Story{Append: stamp(3, 4), Persist: disk(4, 6, 1, 1), Commit: stamp(1, 206), Apply: stamp(207, 208)}
	read := tracing.Trip{Arrived: ms(0), Joined: ms(1), Confirmed: ms(2), Published: ms(208), Read: ms(209), Ended: ms(210)}
	for name, c := range map[string]struct {
		trip   tracing.Trip
		own    Story
		opened float64
		want   string
	}{
		"in apply":     {put(209, 210), applying, 200, partFsync},
		"before apply": {put(209, 210), committed, 200, partFsync},
		"read":         {read, Story{}, 200, partFsync},
		"short wait":   {put(209, 210), applying, 100, partApply},
		"late quorum":  {put(209, 210), quorum, 200, partQuorum},
	} {
		var local Home
		NewTracer(Config{}).GateObserver(&local, gates.SealedBuffers)
		local.database.record(true, ms(5))
		local.database.record(false, ms(c.opened))
		e := evidence{trip: &c.trip, self: 1, own: c.own, databaseWaits: local.database.since(c.trip.Arrived)}
		if got, _ := e.verdict(way(e.trip, &e.own)); got.word != c.want {
			t.Errorf("%s: blamed %v, want %s", name, got, c.want)
		}
	}
}
