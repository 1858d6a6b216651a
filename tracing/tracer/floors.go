package tracer

import (
	"slices"
	"time"

	"sluice/tracing"
)

// A floor is the shortest of up to floorSamplesMax durations within floorWindow. It needs floorSamplesMin of them.
const (
	floorSamplesMin, floorSamplesMax = 3, 24
	floorWindow                      = int64(2 * time.Second)
)

// floors are the shortest recent durations of a member's waits, in nanoseconds, or 0 where it has too few. A long link
// or a slow disk delays every request, and a lack of CPU time only some. Members exchange floors in this form.
type floors struct {
	Sync  int64            `json:"sync,omitempty"`
	Round int64            `json:"round,omitempty"` // of its own reads
	Acks  map[uint64]int64 `json:"acks,omitempty"`  // on the leader, by follower: from an append to its acknowledgement
}

func floorsOf(t *tracing.Trails) *floors {
	var syncs, rounds []int64
	for _, st := range recentStamps(t.Persist, floorSamplesMax) {
		if st.Sync > 0 {
			syncs = append(syncs, int64(st.Write+st.Sync))
		}
	}
	for _, st := range recentStamps(t.Round, floorSamplesMax) {
		if st.Peer == 0 {
			rounds = append(rounds, st.Out-st.In)
		}
	}
	acks := map[uint64][]int64{}
	for _, st := range recentStamps(t.Ack, 4*floorSamplesMax) {
		if appended, ok := t.Append.Find(st.Last); ok {
			acks[st.Peer] = append(acks[st.Peer], st.Out-appended.Out)
		}
	}
	f := &floors{Sync: floorOf(syncs), Round: floorOf(rounds), Acks: map[uint64]int64{}}
	for peer, times := range acks {
		f.Acks[peer] = floorOf(times)
	}
	return f
}

func floorOf(durations []int64) int64 {
	if len(durations) < floorSamplesMin {
		return 0
	}
	return slices.Min(durations)
}

// recentStamps returns up to n of the newest stamps.
func recentStamps(t *tracing.Trail, n int) (list []tracing.Stamp) {
	t.Backward(func(st *tracing.Stamp) bool {
		if len(list) == n || len(list) > 0 && list[0].Out-st.Out > floorWindow {
			return false
		}
		list = append(list, *st)
		return true
	})
	return list
}

// alwaysSlow reports whether the floor of a disk or link explains a piece. A request can wait for the sync or read
// round before its own too.
func (e *evidence) alwaysSlow(p piece, c culprit) bool {
	floor := e.floor(p, c)
	if floor < int64(tickLateMin) || 3*floor < p.to-p.from {
		return false
	}
	// Severe starvation delays every request too. A sync needs one wake-up, and a round trip several at each end.
	ends, wakeUps := []*Story{e.other(c.where)}, int64(1)
	if c.word == blameNetwork {
		ends, wakeUps = append(ends, &e.own, e.other(e.leader)), 6
	}
	return !slices.ContainsFunc(ends, func(end *Story) bool {
		s := e.starvedDuring(p, end)
		return s.longest >= max(severeDelay, floor/wakeUps) && s.explainsPause(p.to-p.from)
	})
}

// floor returns the least time that a piece's disk or link has taken of late, or 0.
func (e *evidence) floor(p piece, c culprit) int64 {
	of := func(s *Story) floors {
		if s == nil || s.floors == nil {
			return floors{}
		}
		return *s.floors
	}
	switch {
	case c.word == partFsync || c.word == partWrite:
		return of(e.other(c.where)).Sync
	case c.word != blameNetwork:
		return 0
	case p.name == partBarrier:
		return of(&e.own).Round
	case c.where == e.leader:
		return of(e.other(e.leader)).Acks[e.self]
	}
	return of(e.other(e.leader)).Acks[c.where]
}
