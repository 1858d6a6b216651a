package tracer

import (
	"cmp"
	"time"

	"sluice/internal/loads"
	"sluice/internal/pacer"
	"sluice/tracing"
)

// Story is what the trails of one member say about one request. A zero Stamp stands for what they do not know, or no
// longer. Times are of that member's clock, whatever its origin: only differences between them mean something.
type Story struct {
	Member uint64

	// Of a proposal.
	Append, Persist, Commit, Apply tracing.Stamp
	// Persisted and Applied are the batches before its own that it had to wait for, the nearest first.
	Persisted, Applied []tracing.Stamp
	Acks               []tracing.Stamp // leader: when each follower had stored it
	// unfinished says that the entry is not applied. The stamps that it lacked end at the time of the lookup.
	unfinished bool
	// syncing says the same of this member's sync, which can end after the entry is applied.
	syncing bool
	// replaced is when another leader's entry took its place in the log, or 0.
	replaced int64

	// Pauses are the times about then when the member did not run; Felt says that it would have noticed.
	Pauses []tracing.Stamp
	Felt   bool
	// stalls are the intervals about then in which the member was short of CPU; nil for none.
	stalls []stall
	// job is the background job that the entry waited behind on its way to the disk, if there was one.
	job pacer.Kind
	// diskBound says that the member's disk took most of the time of a lease request.
	diskBound bool
	// load and floors describe the member at the time of the lookup. Either may be nil.
	load   *loads.Traffic
	floors *floors

	// Round is that of a linearizable read. Peer says who asked.
	Round tracing.Stamp
	// Heartbeat is a follower's part in it.
	Heartbeat tracing.Stamp
	// lease is the leader's stamp of a forwarded lease request.
	lease tracing.Stamp
}

const (
	// chainMax bounds how many earlier batches are looked up behind which one waited.
	chainMax = 8
	// acksMax bounds the followers of a Story.
	acksMax = 16
)

// Told says whether the member knows anything of the request.
func (s *Story) Told() bool {
	return s.Append.Out != 0 || s.Persist.Out != 0 || s.Commit.Out != 0 || s.Apply.Out != 0 || s.Round.Out != 0 ||
		s.Heartbeat.Out != 0 || s.lease.Out != 0
}

// Leads says whether the entry entered the log of its term on this member.
func (s *Story) Leads() bool { return s.Append.Out != 0 && s.Append.Peer == 0 }

// announced says that this follower has committed the entry by itself, once the leader had announced its own sync.
func (s *Story) announced() bool { return s.Commit.Peer != 0 }

// handedOver returns the time by which replicate had passed the entry on. replicate stamps its turn only after that, so
// if it is preempted, the fsync can end before Append.Out. So can apply, if the commit came in the same turn.
func (s *Story) handedOver() int64 {
	if s.Append.In < s.Persist.In {
		return min(s.heldUntil(), s.Persist.In)
	}
	return s.heldUntil()
}

// heldUntil returns the time until which the turn of replicate could keep the entry from apply.
func (s *Story) heldUntil() int64 {
	if s.Append.In < s.Apply.In && !s.unfinished { // otherwise Apply.In is an estimate
		return min(s.Append.Out, s.Apply.In)
	}
	return s.Append.Out
}

// syncedLate reports whether the entry went to apply without waiting for the end of this member's sync.
func (s *Story) syncedLate() bool {
	if s.Persist.Out == 0 {
		return s.Commit.Bytes > 0
	}
	return s.Persist.Out > s.applicable()
}

// applicable returns when the entry no longer waited for the quorum or for this member's disk.
func (s *Story) applicable() int64 {
	switch {
	case s.Commit.Bytes > 0:
		return s.Commit.Out
	case s.Apply.In != 0 && s.Apply.In < s.Persist.Out: // earlier syncs have brought it within raft-unsynced-bytes
		return max(s.Apply.In, s.Commit.Out)
	}
	return max(s.Persist.Out, s.Commit.Out)
}

// findJob notes the background job that delayed the entry's write to the log.
func (s *Story) findJob(p *pacer.Pacer) {
	if s.Persist.Out == 0 {
		return
	}
	from := s.Persist.In
	if s.Append.Out != 0 { // it may have waited for earlier batches
		from = min(from, s.Append.Out)
	}
	s.job = p.Behind(from, s.Persist.Out)
}

// Proposal looks up the entry at index. Stamps of an older term are about another entry, which it has replaced.
func Proposal(t *tracing.Trails, term, index uint64) (s Story) {
	if s = entryOf(t, term, index); s.Leads() {
		t.Ack.EachSince(index, s.Append.In, func(st tracing.Stamp) bool {
			s.Acks = append(s.Acks, st)
			return len(s.Acks) < acksMax
		})
	}
	return s
}

// entryOf is Proposal without the acknowledgements, which only a verdict needs.
func entryOf(t *tracing.Trails, term, index uint64) (s Story) {
	if t == nil || index == 0 {
		return s
	}
	// find returns the entry's stamp, and the start of a later one if its index was used again.
	find := func(trail *tracing.Trail) (found tracing.Stamp, reused int64) {
		trail.Each(index, func(st tracing.Stamp) bool {
			if st.Term == 0 || st.Term >= term {
				found, reused = st, found.In
			}
			return term != 0 && st.Term > term
		})
		return found, reused
	}
	s.Append, s.replaced = find(t.Append)
	s.Persist, _ = find(t.Persist)
	if s.replaced == 0 {
		s.Commit, _ = find(t.Commit)
		s.Apply, _ = find(t.Apply)
	}
	s.placeSecondSync()
	findEarlier(t, &s)
	return s
}

// placeSecondSync accounts for the sync that the commit of a membership change needs, and for which the entries after
// it wait too. A story has room for one sync, so it joins the first one if it took longer than the quorum.
func (s *Story) placeSecondSync() {
	switch wait := time.Duration(s.Commit.Out - s.Persist.Out); {
	case s.Persist.Out == 0 || wait <= 0:
	case 2*s.Commit.Sync >= wait:
		s.Persist.Out, s.Persist.Sync = s.Commit.Out, s.Persist.Sync+wait
	default:
		s.Commit.Out, s.Commit.Sync = s.Commit.Out-int64(s.Commit.Sync), 0
	}
}

// findEarlier adds the batches that an entry waited behind.
func findEarlier(t *tracing.Trails, s *Story) {
	if s.Append.Out != 0 {
		s.Persisted = stampsBefore(t.Persist, s.Persist, s.Append.Out)
	}
	if s.Commit.Out != 0 && (s.Persist.Out != 0 || s.syncedLate()) {
		s.Applied = stampsBefore(t.Apply, s.Apply, s.applicable())
	}
}

// extend completes the story of an entry that is not applied or not synced: a stage without a stamp lasts until now. A
// stage records a batch only at its end, so a write that is still in progress counts as part of the sync.
func extend(t *tracing.Trails, s *Story, index uint64, now int64) {
	s.syncing = s.Append.Out != 0 && s.Persist.Out == 0 && (s.Apply.Out == 0 || t.Persist.Newest().Last < index)
	s.unfinished = s.Append.Out != 0 && s.Apply.Out == 0
	if !s.syncing && !s.unfinished {
		return
	}
	if s.replaced != 0 {
		now = s.replaced
	}
	running := func(trail *tracing.Trail, ready int64) tracing.Stamp {
		previous := trail.Newest()
		if previous.Out == 0 || previous.Last >= index {
			return tracing.Stamp{In: ready, Out: now}
		}
		return tracing.Stamp{First: previous.Last + 1, In: min(max(ready, previous.Out), now), Out: now}
	}
	if s.syncing {
		s.Persist = running(t.Persist, s.Append.Out)
		s.Persist.Sync = time.Duration(now - s.Persist.In)
	}
	if s.unfinished {
		s.Commit.Out = cmp.Or(s.Commit.Out, now)
		s.Apply = running(t.Apply, s.applicable())
	}
	findEarlier(t, s)
}

// stampsBefore returns the batches that were worked on after since and before st was taken, the nearest first.
func stampsBefore(t *tracing.Trail, st tracing.Stamp, since int64) (list []tracing.Stamp) {
	for len(list) < chainMax && st.First > 1 && st.In > since {
		prev, ok := t.Find(st.First - 1)
		if !ok || prev.First >= st.First || prev.Out <= since {
			return list
		}
		list = append(list, prev)
		st = prev
	}
	return list
}

// roundIndex finds many read rounds of one member. A leader's trail mixes the rounds of all members, so each search
// through it would be linear.
type roundIndex struct {
	trail  *tracing.Trail
	peer   uint64 // 0 for this member
	found  map[uint64]tracing.Stamp
	oldest uint64 // found has all rounds from this one on
}

func (x *roundIndex) find(round uint64) tracing.Stamp {
	if round != 0 && (x.found == nil || round < x.oldest) {
		const margin = 16 // requests end nearly in the order of their rounds
		x.found, x.oldest = map[uint64]tracing.Stamp{}, round-min(round, margin)
		x.trail.Backward(func(st *tracing.Stamp) bool {
			if st.Peer != x.peer {
				return true
			}
			if _, known := x.found[st.First]; !known {
				x.found[st.First] = *st
			}
			return st.First > x.oldest
		})
	}
	return x.found[round]
}

// heartbeatOf looks up this member's answer to a heartbeat, 0 for none. Every term numbers them anew.
func heartbeatOf(t *tracing.Trails, term, number uint64) (found tracing.Stamp) {
	if t == nil || number == 0 {
		return found
	}
	t.Heartbeat.EachSince(number, t.Heartbeat.TermBegan(term), func(st tracing.Stamp) bool {
		if st.Term == term {
			found = st // the oldest: a leader repeats it until a quorum has answered
		}
		return st.Term >= term
	})
	return found
}

// unavoidableSyncs returns the earlier batches whose syncs count against the disk. An entry can just miss one batch. If
// several small ones began without it, a limit on their size made it wait for them.
func (s *Story) unavoidableSyncs() []tracing.Stamp {
	const smallBytes = 256 << 10
	missed := 0
	for _, batch := range s.Persisted {
		if batch.In <= s.Append.Out || batch.Bytes > smallBytes || batch.Sync > 4*s.Persist.Sync {
			break
		}
		missed++
	}
	if missed < 2 {
		return s.Persisted
	}
	return s.Persisted[missed:]
}
