package tracer

import (
	"slices"
	"time"

	"sluice/internal/calls"
	"sluice/internal/cause"
	"sluice/tracing"
)

// election is the verdict of a request that waited for a leader. It is about no member; see cause.OfVerdict.
var election = culprit{word: partConsensus}

// needLeader lists the steps that cannot end without a leader.
var needLeader = []string{
	partQueue, partPropose, partForward, partReplicate, partQuorum, partConsensus, partBarrier, partCatchup,
}

// unlessLeaderless blames an election for the steps that needed a leader. A disk keeps the blame, because its member has
// timed it, and because a stalled disk makes a leader step down.
func (e *evidence) unlessLeaderless(p piece, c culprit) culprit {
	if e.leaderless && slices.Contains(needLeader, p.name) && cause.Of(c.word) != cause.Disk {
		return election
	}
	return c
}

// wasLeaderless reports whether the term or the leader changed within an interval, or no leader was known at its start.
func wasLeaderless(t *tracing.Trails, from, to int64) (found bool) {
	t.Leader.Backward(func(st *tracing.Stamp) bool {
		found = st.Out <= to && (st.Out > from || st.Peer == 0)
		return st.Out > to
	})
	return found
}

// earlierMax bounds Election.Earlier.
const earlierMax = 3

// LastElection returns how the member came to its present leader, or the zero value if that was over a minute ago.
func (t *Tracer) LastElection() calls.Election {
	if t == nil || t.home.Load() == nil {
		return calls.Election{}
	}
	local, now := t.home.Load(), tracing.Clock()
	var stamps []tracing.Stamp // those of the last minute, and back to the leader before
	local.Trails.Leader.Backward(func(st *tracing.Stamp) bool {
		stamps = append(stamps, *st)
		return now-st.Out < int64(time.Minute) || st.Peer == 0
	})
	var last calls.Election
	var leader uint64
	var lost int64
	members := local.Members()
	for _, st := range slices.Backward(stamps) {
		if lost == 0 {
			lost = st.Out
		}
		if st.Peer == 0 {
			continue
		}
		if age := time.Duration(now - st.Out); age < time.Minute {
			if last.From != last.To && last.From != "" {
				last.Earlier = append(last.Earlier[max(len(last.Earlier)+1-earlierMax, 0):], last.From)
			}
			last.From, last.To = t.name(local, members, leader), t.name(local, members, st.Peer)
			last.Seconds, last.Age = time.Duration(st.Out-lost).Seconds(), age.Seconds()
			if leader != 0 && leader != st.Peer {
				last.Changes++
			}
		}
		leader, lost = st.Peer, 0
	}
	return last
}
