package pacer

import (
	"context"
	"slices"
	"time"
)

// pacedShare is the inverse of the part of a caller's timeout during which its job may be paced. The duration of a job
// is not known in advance, so nearly all of the timeout is left for full speed.
const pacedShare = 10

// caller waits for a job and has a deadline.
type caller struct {
	kind               Kind
	urgentAt, deadline time.Duration
	done               <-chan struct{}
}

// Expect records that a caller waits for a job of this kind until done is closed. If ctx has a deadline, all jobs of the
// kind become urgent in time for it, because the caller's job may be queued behind another.
func (p *Pacer) Expect(ctx context.Context, kind Kind, done <-chan struct{}) {
	deadline, ok := ctx.Deadline()
	if !ok {
		return
	}
	now, timeout := p.now(), time.Until(deadline)
	p.mu.Lock()
	defer p.mu.Unlock()
	p.forgetCallers(now)
	p.callers = append(p.callers, caller{kind, now + timeout/pacedShare, now + timeout, done})
}

// deadlineNear reports whether jobs of this kind must hurry for a caller. The mutex must be held.
func (p *Pacer) deadlineNear(now time.Duration, kind Kind) bool {
	p.forgetCallers(now)
	return slices.ContainsFunc(p.callers, func(c caller) bool { return c.kind == kind && now >= c.urgentAt })
}

// forgetCallers removes the callers that no longer wait. The mutex must be held.
func (p *Pacer) forgetCallers(now time.Duration) {
	p.callers = slices.DeleteFunc(p.callers, func(c caller) bool {
		select {
		case <-c.done:
			return true
		default:
			return now >= c.deadline
		}
	})
}
