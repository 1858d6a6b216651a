package replicate

import "sluice/mailbox"

// Begin does the work that boot left, such as the first campaign of a sole voter. Run calls Begin once and then Step
// whenever there is input. A simulator makes the same calls itself, from one goroutine.
func (s *Stage) Begin() (err error) {
	defer catch(&err)
	s.readRetention()
	return s.finish(0, s.begin())
}

// Runnable reports whether Run would wake up.
func (s *Stage) Runnable() bool {
	return len(s.acks.Receiver().Ready())+len(s.peers.Receiver().Ready())+len(s.reread.Receiver().Ready())+
		len(s.intake.Receiver().Ready())+len(s.ticks.Receiver().Ready()) > 0
}

// Step processes all queued input and delivers the output. It never blocks. After Close it returns mailbox.ErrClosed.
func (s *Stage) Step() error {
	closed, err := s.step()
	if closed {
		return mailbox.ErrClosed
	}
	return err
}

func (s *Stage) step() (closed bool, err error) {
	defer catch(&err)
	if closed, err = s.turn(); closed || err != nil {
		return closed, err
	}
	return false, s.relax()
}
