package tracing

import "sluice/internal/pacer"

// Story is what the trails of one member say about one request. A zero Stamp stands for what they do not know, or no
// longer. Times are of that member's clock, whatever its origin: only differences between them mean something.
type Story struct {
	Member uint64

	// Of a proposal.
	Append, Persist, Commit, Apply Stamp
	// Persisted and Applied are the batches before its own that it had to wait for, the nearest first.
	Persisted, Applied []Stamp
	Acks               []Stamp // leader: when each follower had stored it

	// Pauses are the times about then when the member did not run; Felt says that it would have noticed.
	Pauses []Stamp
	Felt   bool
	// stalls are the intervals about then in which the member was short of CPU; nil for none.
	stalls []stall
	// job is the background job that the entry waited behind on its way to the disk, if there was one.
	job pacer.Kind

	// Round is that of a linearizable read. Peer says who asked.
	Round Stamp
	// Heartbeat is a follower's part in it.
	Heartbeat Stamp
	// lease is the leader's stamp of a forwarded lease request.
	lease Stamp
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

// handedOver returns when replicate passed the entry to persist. replicate stamps its turn only after that, so if it is
// preempted, the fsync can end before Append.Out.
func (s *Story) handedOver() int64 {
	if s.Append.In < s.Persist.In {
		return min(s.Append.Out, s.Persist.In)
	}
	return s.Append.Out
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

// story looks up a request: its entry, 0 for none, and its read round, 0 for none, which peer has asked for; 0 is this
// member.
func (t *Trails) story(term, index, round, peer uint64) Story {
	s := t.Proposal(term, index)
	s.Round = t.ReadRound(round, peer)
	return s
}

// Proposal looks up the entry at index. Stamps of an older term are about another entry, which it has replaced.
func (t *Trails) Proposal(term, index uint64) (s Story) {
	if t == nil || index == 0 {
		return s
	}
	find := func(trail *Trail) Stamp {
		st, ok := trail.Find(index)
		if !ok || st.Term != 0 && st.Term < term {
			return Stamp{}
		}
		return st
	}
	s.Append, s.Persist, s.Commit, s.Apply = find(t.Append), find(t.Persist), find(t.Commit), find(t.Apply)
	if s.Append.Out != 0 {
		s.Persisted = t.Persist.before(s.Persist, s.Append.Out)
	}
	if ready := max(s.Persist.Out, s.Commit.Out); s.Persist.Out != 0 && s.Commit.Out != 0 {
		s.Applied = t.Apply.before(s.Apply, ready)
	}
	if s.Leads() {
		t.Ack.each(index, s.Append.In, func(st Stamp) bool {
			s.Acks = append(s.Acks, st)
			return len(s.Acks) < acksMax
		})
	}
	return s
}

// before returns the batches that were worked on after since and before st was taken, the nearest first.
func (t *Trail) before(st Stamp, since int64) (list []Stamp) {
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

// ReadRound looks up the round with this number that peer, 0 for this member, has asked for.
func (t *Trails) ReadRound(round, peer uint64) (found Stamp) {
	if t == nil || round == 0 {
		return found
	}
	t.Round.Each(round, func(st Stamp) bool {
		if st.Peer == peer {
			found = st
		}
		return found.Out == 0
	})
	return found
}

// heartbeat looks up this member's answer to a heartbeat, 0 for none. Every term numbers them anew.
func (t *Trails) heartbeat(term, number uint64) (found Stamp) {
	if t == nil || number == 0 {
		return found
	}
	t.Heartbeat.Each(number, func(st Stamp) bool {
		if st.Term == term {
			found = st // the oldest: a leader repeats it until a quorum has answered
		}
		return st.Term >= term
	})
	return found
}
