package propose

import "context"

// Close begins the orderly stop. New requests get ErrStopped. Run proposes the queued requests that it can, fails the
// rest, and returns. Callers of proposed requests keep waiting for their results or for Abandon.
func (s *Stage) Close() {
	s.lanes[Client].Close()
	s.lanes[System].Close()
	s.levels.closing.Store(true)
	s.wake()
}

// Abandon fails every waiting caller with ErrStopped. Results passed to Complete before the call are still delivered.
func (s *Stage) Abandon() {
	s.closeMailboxes()
	if !s.claimed.Swap(true) { // Run never started, so there is no loop to do it
		s.failAll()
	}
}

func (s *Stage) closeMailboxes() {
	s.lanes[Client].Close()
	s.lanes[System].Close()
	s.callers.Close()
	s.results.Close()
}

// failUnproposed fails all reads and the requests that were not given to raft, and empties the closed lanes.
func (s *Stage) failUnproposed() {
	for _, lane := range s.lanes {
		s.taken, _ = lane.Receiver().TryReceive(s.taken[:0])
		clear(s.taken)
	}
	_ = s.receiveMessages() // the last registrations; after Abandon, failAll follows anyway
	s.registry.failIf(ErrStopped, func(c *cell) bool { return !c.handed })
	s.reads.stop()
}

func (s *Stage) expectsResults() bool { return len(s.registry.cells)+len(s.submitted.trips) > 0 }

// deliverRemaining takes over the loop's state when Run returns. Run cannot wait for these results itself: the later
// stages are only told to drain after it has returned, and without a quorum the results never come.
func (s *Stage) deliverRemaining(ctx context.Context) {
	defer s.failAll()
	for s.receiveMessages() == nil && s.expectsResults() {
		select {
		case <-s.callers.Receiver().Ready():
		case <-s.results.Receiver().Ready():
		case <-ctx.Done():
			return
		}
	}
}

// failAll is the last use of the loop's state. It delivers the queued results and fails every other caller.
func (s *Stage) failAll() {
	s.closeMailboxes()
	defer s.reads.stop()
	defer s.registry.failIf(ErrStopped, func(*cell) bool { return true })
	for _, m := range s.callerBatch {
		if m.cell != nil { // a panic interrupted the batch before this registration
			s.registry.add(m.cell)
		}
	}
	// A caller that was granted room before the mailbox closed still sends, so it is received to its end.
	for s.receiveMessages() == nil {
		<-s.callers.Receiver().Ready()
	}
}
