package propose

import (
	"fmt"

	"go.etcd.io/raft/v3/raftpb"
)

// receive applies every input except the lanes. It returns mailbox.ErrClosed after Abandon.
func (s *Stage) receive() error {
	var event [1]struct{}
	_, _ = s.events.Receiver().TryReceive(event[:0]) // only a wake-up; never closed
	// These levels are read before the messages and applied after them, so that neither a tick nor a new leader fails
	// a request whose outcome was sent first.
	standing, ticked := *s.levels.standing.Load(), s.levels.ticked.Swap(false)
	retryDue := s.retryDue // a standing that is read after the refusal has the new term
	s.retryDue = false
	if err := s.receiveMessages(); err != nil {
		return err
	}
	s.core.backlog = s.levels.backlog.Load()
	if limits := s.limits.Load(); limits != s.core.limits {
		s.core.setLimits(limits)
		s.resumeBelow = 0
	}
	if standing != s.core.standing {
		s.stand(standing, s.cfg.Clock())
	}
	if retryDue {
		s.retry()
	}
	if ticked {
		s.tick(s.cfg.Clock())
	}
	return nil
}

// receiveMessages applies one batch each of results and caller messages. It returns mailbox.ErrClosed after Abandon.
func (s *Stage) receiveMessages() (err error) {
	// Caller messages are taken first and applied last, so a result wins over a withdrawal that was sent after it.
	s.callerBatch, err = s.callers.Receiver().TryReceive(s.callerBatch[:0])
	s.resultBatch, _ = s.results.Receiver().TryReceive(s.resultBatch[:0]) // closed together with callers
	for i := range s.resultBatch {
		s.handleResult(&s.resultBatch[i])
	}
	clear(s.resultBatch)
	for i := range s.callerBatch {
		s.handleCaller(&s.callerBatch[i])
	}
	clear(s.callerBatch)
	return err
}

func (s *Stage) handleCaller(m *callerMessage) {
	switch m.kind {
	case registered:
		s.registry.add(m.cell)
		s.arrivals = true
		m.cell = nil // see failAll
	case blocked:
		s.registry.abortOnOutcome(m.id, m.abort)
	case withdrawn:
		if m.awaited && s.registry.isHanded(m.id) {
			s.registry.byID[m.id].withdrawn = m.cause
		} else {
			s.registry.fail(m.id, m.cause)
		}
	default:
		panic(fmt.Sprintf("propose: unknown caller message %d", m.kind))
	}
}

func (s *Stage) handleResult(m *resultMessage) {
	switch m.kind {
	case applied:
		if w := &s.core.window; m.id != 0 && m.id == w.probe.id {
			before := w.bytes(s.limits.Load())
			w.applied(s.cfg.Clock())
			if w.bytes(s.limits.Load()) > before {
				s.resumeBelow = 0
			}
			s.commitLatency.Store(int64(w.latency))
		}
		s.registry.complete(m.id, m.result, nil)
		s.confDone(m.id)
		if t := s.submitted.take(m.id); t != nil {
			t.Done = s.cfg.Clock()
			t.Ended = t.Done
			t.Term, t.Index, t.Revision = m.result.Term, m.result.Index, m.result.Revision
			t.Work = m.result.Work
			s.cfg.Finisher.Finish(t)
		}
	case rejected:
		s.reject(m.id, m.entry, m.why)
	default:
		panic(fmt.Sprintf("propose: unknown result message %d", m.kind))
	}
}

// reject handles a request that can never be committed. Unless raft is overloaded, it is proposed again: in the next
// turn if it was Lost, and otherwise at the next tick or change of leader. It thus waits for a leader as long as a
// request that arrives later.
func (s *Stage) reject(id uint64, entry *raftpb.Entry, why Refusal) {
	c := s.registry.unhand(id)
	switch {
	case c == nil:
	case why == Overloaded:
		s.registry.fail(id, s.overloaded(GateBackstop, 0, 0, 1))
	case c.withdrawn != nil:
		s.registry.fail(id, c.withdrawn)
	case s.levels.closing.Load():
		s.registry.fail(id, ErrStopped)
	default:
		if why == Lost {
			s.cfg.Metrics.Repeated.Add(1)
			s.retryDue = true
			s.wake()
		}
		s.retries = append(s.retries, request{
			id: id, entry: entry, waits: true, lane: c.lane, from: c.from, weight: c.weight,
			taken: c.passage.taken, depth: c.passage.depth,
		})
		return // a conf change stays outstanding, so that no other one overtakes it
	}
	s.confDone(id)
}

// retry queues the rejected requests again.
func (s *Stage) retry() {
	for _, r := range s.retries {
		s.core.again(r)
	}
	s.retries, s.resumeBelow = nil, 0
}

// confDone lets the next conf change go, if id is the outstanding one.
func (s *Stage) confDone(id uint64) {
	if s.core.confID == id {
		s.core.confID = 0
	}
}

func (s *Stage) stand(standing Standing, now int64) {
	s.core.stand(standing, now)
	s.retry()
	if s.orphans.stand(standing) {
		s.orphans.index = s.cfg.Progress.Committed()
	}
	s.outlook.Store(&outlook{
		standing: standing, elected: s.core.elected, election: s.cfg.ElectionTimeout, links: s.cfg.Links,
	})
}

func (s *Stage) tick(now int64) {
	s.pace.look(now, s.cfg.Progress.Applied())
	s.registry.expire(now, s.outlook.Load())
	if term := s.orphans.due(now, s.cfg.Progress.Applied(), s.cfg.ElectionTimeout); term != 0 {
		s.failOrphans(term, now)
	}
	if before := s.covered.due(now, s.cfg.Progress, s.cfg.ElectionTimeout); before != 0 {
		s.registry.failIf(ErrTimeout, func(c *cell) bool { return c.handed && c.passage.handed < before })
	}
	s.retry()
	s.core.confExpired(now, s.timeout)
	s.cfg.Metrics.Pending.Set(float64(s.Pending()))
	s.tickReads(now)
}

func (s *Stage) tickReads(now int64) {
	again, slow, failed := s.reads.tick(s.cfg.Clock())
	if slow > 0 {
		s.cfg.Metrics.SlowReads.Add(float64(slow))
	}
	if failed > 0 {
		s.cfg.Metrics.FailedReads.Add(float64(failed))
	}
	if again != 0 {
		s.next.retriedRound = again
		slow-- // the other slow rounds timed out
	}
	if slow > 0 {
		s.next.readsTimedOut = true
	}
}
