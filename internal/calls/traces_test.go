package calls

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"
)

func TestTraceLogGivesTheSlowestCallSinceAnyTime(t *testing.T) {
	const n, second = 500, int64(time.Second)
	random := rand.New(rand.NewPCG(1, 2))
	took := random.Perm(n) // by the second in which the call ends
	var log TraceLog
	for _, ended := range random.Perm(n) {
		log.Add([16]byte{}, int64(ended-took[ended])*second, int64(ended)*second)
	}
	traces := log.Read(n * second)
	for since := range n {
		i := slices.IndexFunc(traces, func(t Trace) bool { return t.Age <= float64(n-since) })
		if want := slices.Max(took[since:]); i < 0 || traces[i].Seconds != float64(want) {
			t.Fatalf("the slowest since %d took %d, but the log has %+v", since, want, traces)
		}
	}
}

func TestFullTraceLogKeepsTheSlowestAndTheNewestCall(t *testing.T) {
	var log TraceLog
	for i := range byte(200) { // each is faster than the one before, as when a queue drains
		log.Add([16]byte{15: i}, 2*int64(i)-1000, int64(i))
	}
	traces := log.Read(200)
	if len(traces) != tracesMax || traces[0].ID != "00000000000000000000000000000000" ||
		traces[tracesMax-1].ID != "000000000000000000000000000000c7" {
		t.Errorf("the log has %d calls: %+v", len(traces), traces)
	}
}
