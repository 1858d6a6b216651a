package tracer

import (
	"slices"
	"time"
)

// This file finds out whether this member's sync completed the quorum of an entry. Only that member belongs on the
// critical path: the faster ones waited for it, and nobody waited for the slower ones.
//
// A member that learns of the commit before its sync ends was too slow, and one that learns of it right afterwards
// completed the quorum. A follower that learns of it much later cannot tell a long link from a slower member, so it
// asks the leader, once for each batch.

const (
	quorumWaitMin      = int64(time.Millisecond) // a shorter wait for the commit is not worth a question
	quorumQuestionsMax = 64                      // in one lookup; further batches get an estimate
	quorumCost         = 4 * questionCost
)

// completedQuorum estimates from a member's own timestamps whether it completed the quorum, or is holding it up.
// served says that it has the client.
func (s *Story) completedQuorum(served bool) (completed, askLeader bool) {
	wait, total := s.Commit.Out-s.Persist.Out, s.Commit.Out-s.handedOver()
	switch {
	case s.Append.Out == 0 || s.Persist.Out == 0 || s.Commit.Out == 0 || wait < 0:
		return false, false
	case s.Commit.Sync > 0 && !s.Leads(): // the quorum does not wait for a follower's second sync
		return false, true
	case s.announced(): // that commit matters only to this member's own client
		return served && 2*wait <= total, !served
	case 16*wait <= total:
		return true, false
	case wait < quorumWaitMin:
		return 2*wait <= total, false
	case s.Leads() || s.Commit.Last == 0:
		return false, false
	}
	return 2*wait <= total, true
}

// completedQuorum prefers the leader's response to this member's estimate.
func (b *spanBuilder) completedQuorum(p *pendingPart, own *Story) bool {
	if p.quorum != nil && p.quorum.completers != nil {
		return slices.Contains(p.quorum.completers, b.local.ID)
	}
	completed, _ := own.completedQuorum(p.request != nil)
	return completed
}

// completers returns the members that completed the quorum, or nil if the leader does not know. An acknowledgement and
// the commit that it causes have the same timestamp, that of their turn.
func (w *wireStory) completers(leader uint64) (ids []uint64) {
	if w.Commit == nil || len(w.Acks) == 0 {
		return nil
	}
	for _, ack := range w.Acks {
		if ack.Out == w.Commit.Out {
			ids = append(ids, ack.Peer)
		}
	}
	if ids == nil {
		return []uint64{leader}
	}
	return ids
}

// needsLeader reports whether a finished part should wait for the leader's response.
func (w *worker) needsLeader(p *pendingPart) bool {
	if p.index == 0 || p.quorum != nil || w.closing || w.crowded() {
		return false
	}
	_, ask := w.builder.storyOf(p.term, p.index).completedQuorum(p.request != nil)
	return ask
}

// addQuorum adds a part that needs the leader's response, and reports whether there was room.
func (l *lookup) addQuorum(p *pendingPart, own *Story) bool {
	i := slices.IndexFunc(l.quorums, func(s *subject) bool {
		return own.Commit.First <= s.question.Index && s.question.Index <= own.Commit.Last
	})
	if i < 0 {
		i = len(l.quorums)
		if i == quorumQuestionsMax || l.cost+quorumCost > lookupBudget {
			return false
		}
		l.cost += quorumCost
		l.quorums = append(l.quorums, &subject{
			question: question{Term: p.term, Index: p.index, Sampled: true}, peers: []uint64{own.Append.Peer},
		})
	}
	p.quorum = l.quorums[i]
	l.parts = append(l.parts, *p)
	return true
}
