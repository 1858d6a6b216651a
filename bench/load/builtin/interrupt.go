package builtin

import (
	"context"
	"time"
)

// interruptGrace is how long a request may still take after an interrupt. The in-flight requests and the cleanup each
// get that long, so a command ends within five seconds if the cluster does not respond.
const interruptGrace = 2 * time.Second

// Request returns the context of one request. It outlasts ctx, and an interrupt by a short grace: a write that the
// client abandons could be applied after the cleanup.
func (s *Session) Request(ctx context.Context) (context.Context, context.CancelFunc) {
	call, cancel := context.WithTimeout(context.WithoutCancel(ctx), s.Timeout)
	stop := s.afterGrace(cancel)
	return call, func() {
		stop()
		cancel()
	}
}

// afterGrace calls cancel one grace after the interrupt, or from now if that is later, unless stop is called before the
// interrupt.
func (s *Session) afterGrace(cancel context.CancelFunc) (stop func() bool) {
	if s.Interrupt == nil {
		return func() bool { return true }
	}
	return context.AfterFunc(s.Interrupt, func() { time.AfterFunc(interruptGrace, cancel) })
}
