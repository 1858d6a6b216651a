package tracer

import (
	"slices"
	"testing"
	"time"

	"sluice/tracing"
)

// stalledPut returns the trails and the trip of a put that the followers commit at 3 ms, while the local sync runs.
func stalledPut(unsyncedBytes int64, applyAt time.Duration) (*tracing.Trails, tracing.Trip) {
	ms, applied := int64(time.Millisecond), int64(applyAt)
	trails := tracing.NewTrails(0)
	trails.Persist.Record(tracing.Stamp{Term: 2, First: 6, Last: 6, In: 1, Out: 2})
	trails.Append.Record(tracing.Stamp{Term: 2, First: 7, Last: 7, In: ms, Out: ms + 5000})
	trails.Commit.Record(tracing.Stamp{Term: 2, First: 7, Last: 7, Out: 3 * ms, Bytes: unsyncedBytes})
	trails.Apply.Record(tracing.Stamp{Term: 2, First: 7, Last: 7, In: applied, Out: applied + ms/10})
	return trails, tracing.Trip{
		Context: tracing.NewTrace(1), Arrived: ms / 2, Queued: ms/2 + 1, Taken: ms/2 + 2, Handed: ms/2 + 3,
		Done: applied + ms/5, Ended: applied + ms/4, Term: 2, Index: 7,
	}
}

func syncEnds(trails *tracing.Trails, at time.Duration) {
	began := int64(1100 * time.Microsecond)
	trails.Persist.Record(tracing.Stamp{Term: 2, First: 7, Last: 7, In: began, Out: int64(at), Sync: at - time.Duration(began)})
}

func TestRequestIsChargedOnlyForTheSyncThatItWaitedFor(t *testing.T) {
	const ms = time.Millisecond
	for name, c := range map[string]struct {
		unsyncedBytes     int64
		applied, synced   time.Duration
		longest           string
		fsyncMin, syncMax time.Duration
	}{
		"applied before the sync":          {200, 3100 * time.Microsecond, 600 * ms, partQuorum, 0, 0},
		"the sync has not ended":           {200, 3100 * time.Microsecond, 0, partQuorum, 0, 0},
		"apply is slower than the disk":    {200, 100 * ms, 90 * ms, partCommit, 0, 0},
		"beyond the limit for a while":     {0, 300 * ms, 600 * ms, partFsync, 296 * ms, 298 * ms},
		"beyond the limit until it synced": {0, 601 * ms, 600 * ms, partFsync, 598 * ms, 600 * ms},
	} {
		trails, trip := stalledPut(c.unsyncedBytes, c.applied)
		if c.synced != 0 {
			syncEnds(trails, c.synced)
		}
		story := entryOf(trails, trip.Term, trip.Index)
		pieces := way(&trip, &story)
		var fsync time.Duration
		for _, p := range pieces {
			if p.name == partFsync {
				fsync += time.Duration(p.to - p.from)
			}
		}
		if got := longest(pieces, ""); got != c.longest || fsync < c.fsyncMin || fsync > c.syncMax {
			t.Errorf("%s: the longest step is %s, and fsync takes %v", name, got, fsync)
		}
	}
}

func TestLateSyncIsTracedOffTheCriticalPath(t *testing.T) {
	for _, ended := range []bool{true, false} {
		trails, trip := stalledPut(200, 3100*time.Microsecond)
		if ended {
			syncEnds(trails, 600*time.Millisecond)
		}
		story := entryOf(trails, trip.Term, trip.Index)
		extend(trails, &story, trip.Index, int64(600*time.Millisecond))
		b := &spanBuilder{t: NewTracer(Config{}), local: &Home{ID: 1, Trails: trails}, members: make([]Fellow, 3)}
		b.request(&pendingPart{request: &request{trip: trip, op: tracing.Operation{Name: "put"}}}, &story)
		named := func(name string) tracing.Span {
			i := slices.IndexFunc(b.spans, func(s tracing.Span) bool { return s.Name == name })
			if i < 0 {
				t.Fatalf("no span %s among %+v", name, b.spans)
			}
			return b.spans[i]
		}
		persist, fsync := named(partPersist), named(partFsync)
		if persist.Parent != named(partReplicate).ID || persist.Link == nil || persist.Link.Span != persist.Parent {
			t.Errorf("persist does not follow from replicate: %+v", persist)
		}
		if fsync.Parent != persist.ID || fsync.End <= named("put").End {
			t.Errorf("fsync does not outlast the call within persist: %+v", fsync)
		}
		if unfinished := slices.ContainsFunc(fsync.Attrs, func(a tracing.Attr) bool { return a.Key == attrUnfinished }); unfinished == ended {
			t.Errorf("the sync has ended: %t, and is marked as unfinished: %t", ended, unfinished)
		}
	}
}
