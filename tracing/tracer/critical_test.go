package tracer

import (
	"encoding/hex"
	"math/rand/v2"
	"testing"
	"time"

	"sluice/tests/testkit/traces"
	"sluice/tracing"
)

// The steps around the slow one take up to three microseconds, which is where Jaeger's rounding matters.
func TestTheCriticalPathFindsTheSlowStageAtAnyTiming(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	b := &spanBuilder{t: NewTracer(Config{}), local: &Home{ID: 1, Trails: tracing.NewTrails(0)}, members: make([]Fellow, 3)}
	for range 5000 {
		var at [14]int64
		now, slow := int64(time.Second), 1+rng.IntN(len(at)-1)
		for i := range at {
			now += rng.Int64N(3000)
			if i == slow {
				now += int64(time.Millisecond)
			}
			at[i] = now
		}
		trip := tracing.Trip{
			Context: tracing.NewTrace(1), Arrived: at[0], Queued: at[1], Taken: at[2], Handed: at[3], Done: at[12], Ended: at[13],
			Index: 7,
		}
		story := Story{
			Append: tracing.Stamp{In: at[4], Out: at[5]}, Persist: tracing.Stamp{In: at[6], Out: at[8], Sync: time.Duration(at[8] - at[7])},
			Commit: tracing.Stamp{Out: at[5+rng.IntN(5)]}, Apply: tracing.Stamp{In: at[10], Out: at[11]},
		}
		checkCriticalPath(t, b, trip, story)
	}
}

// A follower's sync runs beside the quorum, so it can take most of a put's time without delaying it.
func TestTheCriticalPathOfAFollowerWithSeveralSlowStages(t *testing.T) {
	rng := rand.New(rand.NewPCG(3, 4))
	b := &spanBuilder{t: NewTracer(Config{}), local: &Home{ID: 1, Trails: tracing.NewTrails(0)}, members: make([]Fellow, 3)}
	after := func(at int64) int64 {
		if rng.IntN(5) == 0 {
			at += rng.Int64N(int64(time.Millisecond))
		}
		return at + 1 + rng.Int64N(3000)
	}
	for range 20000 {
		trip := tracing.Trip{Context: tracing.NewTrace(1), Arrived: int64(time.Second), Index: 7}
		trip.Queued = after(trip.Arrived)
		trip.Taken = after(trip.Queued)
		trip.Handed = after(trip.Taken)
		story := Story{Append: tracing.Stamp{In: after(trip.Handed), Peer: 2}}
		handed := after(story.Append.In)
		story.Append.Out = after(handed) // replicate stamps its turn afterwards
		story.Persist.In = after(handed)
		written := after(story.Persist.In)
		story.Persist.Out = after(written)
		story.Persist.Write = time.Duration(written - story.Persist.In)
		story.Persist.Sync = time.Duration(story.Persist.Out - written)
		story.Commit.Out = after(story.Append.Out)
		if rng.IntN(3) == 0 { // the entry and its commit arrive in one turn
			story.Commit.Out = story.Append.In
		}
		story.Apply.In = after(max(handed, story.Commit.Out))
		if story.Commit.Out < story.Persist.Out {
			story.Commit.Bytes = 1 // it does not wait for the sync
		}
		story.Apply.Out = after(story.Apply.In)
		trip.Done = after(story.Apply.Out)
		trip.Ended = after(trip.Done)
		trace := checkCriticalPath(t, b, trip, story)
		for _, name := range []string{partForward, partReplicate, partFsync, partApply} {
			if trace.Longest("", name).Name == "" {
				t.Fatalf("no %s span:\n%v", name, trace)
			}
		}
	}
}

func checkCriticalPath(t *testing.T, b *spanBuilder, trip tracing.Trip, story Story) traces.Trace {
	t.Helper()
	b.request(&pendingPart{request: &request{trip: trip, op: tracing.Operation{Name: "put"}}}, &story)
	var trace traces.Trace
	for _, s := range b.spans {
		trace = append(trace, traces.Span{
			ID: hex.EncodeToString(s.ID[:]), Parent: hex.EncodeToString(s.Parent[:]), Name: s.Name,
			Start: s.Start, End: s.End, Follows: s.Link != nil && s.Link.Span == s.Parent,
		})
	}
	if err := trace.Check(); err != nil {
		t.Fatalf("%v:\n%v", err, trace)
	}
	return trace
}
