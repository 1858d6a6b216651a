package leadership

import (
	"context"
	"time"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
)

const (
	// fasterBy is how many times faster than the leader's disk its peers must be.
	fasterBy = 2
	// harmlessStallMax is how long a stalled leader keeps leading if nothing waits for its disk.
	harmlessStallMax = time.Minute
	// Stalled writes that are at most stallGapElections election timeouts apart count as one stall.
	stallGapElections = 10
)

// stall returns how long the stalled write has taken if it is a reason to step down, and otherwise 0.
//
// A stalled leader serves its clients without delay. As a follower, it could not acknowledge the new term, and would get
// only 1 MiB more of the log. So it stays for as long as that costs nothing.
func (s *stepDown) stall() time.Duration {
	stall, now := s.cfg.Stall(), time.Now()
	if stall == 0 {
		return 0
	}
	if now.Sub(s.stalledAt) > stallGapElections*s.env.Election {
		s.stalledSince = now.Add(-stall)
	}
	s.stalledAt = now
	if now.Sub(s.stalledSince) < harmlessStallMax && !s.cfg.Urgent() {
		return 0
	}
	return stall
}

// trial measures how long the peers take to store the entry that follows index.
type trial struct {
	term  uint64 // 0 if there is no trial
	index uint64
	began time.Time     // the entry did not exist yet
	took  time.Duration // 0 until a quorum has acknowledged it
}

// peersFaster reports whether the other voters can elect a leader and commit without this member's stalled disk. It is
// called once per heartbeat.
//
// The evidence is raft's own progress, so it covers etcd peers too: a quorum has acknowledged the entry at index, which
// was appended after the stall was detected, in a fraction of the stall's duration, and this member has not synced it.
func (s *stepDown) peersFaster(ctx context.Context, term uint64) (index uint64, ok bool) {
	t, status, stall := &s.trial, s.cfg.Raft.Status(), s.stall()
	_, last := s.cfg.Raft.Log()
	if t.term != term || status.Progress[s.env.ID].Match > t.index || stall == 0 && last == t.index {
		*t = trial{}
	}
	if status.GetTerm() != term || t.term == 0 && (stall == 0 || s.reason == becauseSlow && !s.attempts.due()) {
		return 0, false
	}
	if t.term == 0 || last == t.index {
		*t = trial{term: term, index: last, began: time.Now()}
		if s.peersStored(status, last) && s.probes.due() {
			// The peers are idle, so they get an empty entry. It costs every member a sync, hence the backoff.
			s.probes.record(s.env.Election, probePauseMax)
			_ = s.cfg.Raft.ProposeAs(ctx, term, []*raftpb.Entry{{}}) // it fails only when the member stops
		}
		return 0, false
	}
	if t.took == 0 && s.peersStored(status, t.index+1) {
		t.took = time.Since(t.began)
	}
	if t.took == 0 || stall == 0 {
		return 0, false
	}
	result := *t
	*t = trial{}
	return result.index + 1, fasterBy*result.took <= stall
}

// peersStored reports whether the other voters that have acknowledged index are a quorum by themselves.
func (s *stepDown) peersStored(status raft.Status, index uint64) bool {
	voters, stored := 0, 0
	for id, p := range status.Progress {
		if p.IsLearner {
			continue
		}
		voters++
		if id != s.env.ID && p.Match >= index {
			stored++
		}
	}
	return stored > voters/2
}
