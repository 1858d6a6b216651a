package tracer

import (
	"slices"
	"testing"

	"sluice/tracing"
)

// replicate stamps a turn after it has handed its entries to persist, which may have synced them by then.
func TestFsyncIsShownWhenReplicateIsPreemptedAfterTheHandOver(t *testing.T) {
	trails := tracing.NewTrails(0)
	trails.Append.Record(tracing.Stamp{Term: 2, First: 7, Last: 7, In: 100, Out: 900})
	trails.Persist.Record(tracing.Stamp{Term: 2, First: 7, Last: 7, In: 200, Out: 500, Sync: 250})
	story := Proposal(trails, 2, 7)
	pieces := way(&tracing.Trip{Arrived: 10, Queued: 20, Taken: 30, Handed: 40, Done: 950, Ended: 1000, Term: 2, Index: 7}, &story)
	if !slices.ContainsFunc(pieces, func(p piece) bool { return p.name == partFsync && p.from == 250 && p.to == 500 }) {
		t.Errorf("got %+v, want an fsync from 250 to 500", pieces)
	}
}

// A follower that receives an entry together with its commit hands it to apply in the same turn.
func TestApplyIsShownWhenReplicateIsPreemptedAfterTheHandOver(t *testing.T) {
	trails := tracing.NewTrails(0)
	trails.Append.Record(tracing.Stamp{Term: 2, First: 7, Last: 7, In: 100, Out: 900, Peer: 3})
	trails.Commit.Record(tracing.Stamp{Term: 2, First: 7, Last: 7, Out: 100, Bytes: 1})
	trails.Apply.Record(tracing.Stamp{Term: 2, First: 7, Last: 7, In: 200, Out: 500})
	trails.Persist.Record(tracing.Stamp{Term: 2, First: 7, Last: 7, In: 600, Out: 800, Sync: 150})
	story := Proposal(trails, 2, 7)
	pieces := way(&tracing.Trip{Arrived: 10, Queued: 20, Taken: 30, Handed: 40, Done: 550, Ended: 580, Term: 2, Index: 7}, &story)
	if !slices.ContainsFunc(pieces, func(p piece) bool { return p.name == partApply && p.from == 200 && p.to == 500 }) {
		t.Errorf("got %+v, want apply from 200 to 500", pieces)
	}
}

func TestReadIsBlamedOnApplyWhenReplicateIsPreemptedAfterTheHandOver(t *testing.T) {
	e := evidence{trip: &tracing.Trip{}, catch: Story{
		Append: tracing.Stamp{In: 100, Out: 900, Peer: 3}, Commit: tracing.Stamp{Out: 100, Bytes: 1}, Apply: tracing.Stamp{In: 200, Out: 800},
	}}
	if got := e.catchup(piece{from: 100, to: 820}); got.word != partApply {
		t.Errorf("blamed %s, want apply", got.word)
	}
}

func TestReadIsBlamedOnReplicateWhenItIsPreemptedBetweenPersistAndApply(t *testing.T) {
	for _, apply := range []struct {
		in         int64
		unfinished bool
	}{{910, false}, {110, true}} {
		e := evidence{trip: &tracing.Trip{}, catch: Story{
			Append: tracing.Stamp{In: 100, Out: 900, Peer: 3}, Commit: tracing.Stamp{Out: 100, Bytes: 1}, Persist: tracing.Stamp{In: 150, Out: 400},
			Apply: tracing.Stamp{In: apply.in, Out: 920}, unfinished: apply.unfinished,
		}}
		if got := e.catchup(piece{from: 100, to: 930}); got.word != partReplicate {
			t.Errorf("%+v: blamed %s, want replicate", apply, got.word)
		}
	}
}

// The start of an unfinished apply is an estimate, which does not show that replicate had handed the entry over.
func TestSlowTurnIsChargedToReplicateWhileTheEntryIsNotApplied(t *testing.T) {
	trails := tracing.NewTrails(0)
	trails.Append.Record(tracing.Stamp{Term: 2, First: 7, Last: 7, In: 100, Out: 900, Peer: 3})
	trails.Commit.Record(tracing.Stamp{Term: 2, First: 7, Last: 7, Out: 100, Bytes: 1})
	trails.Apply.Record(tracing.Stamp{Term: 2, First: 6, Last: 6, In: 50, Out: 110})
	story := Proposal(trails, 2, 7)
	extend(trails, &story, 7, 920)
	if got := story.handedOver(); got != 900 {
		t.Errorf("handed over at %d, want 900", got)
	}
}
