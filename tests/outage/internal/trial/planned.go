package trial

import (
	"context"
	"errors"
	"syscall"
	"time"

	"sluice/internal/sleep"
)

const (
	// pausedTTL is the TTL of the lease in a pause, in seconds. A pause lasts at least failover plus window.
	pausedTTL = 5
	// resumed is the time from the end of a pause to the next renewal. Both servers look for expired leases within it.
	resumed = time.Second
)

// restartInTurn stops each of the fault's members with SIGTERM, starts it again and waits for service to return.
func (t *trial) restartInTurn(ctx context.Context, f *fault) {
	var err error
	f.lift = func() error { return err } // called after the work has ended
	t.work.Go(func() {
		for _, m := range f.members {
			t.log("stopping " + m.Name)
			if err = errors.Join(m.stop(), ctx.Err()); err != nil {
				return
			}
			t.log("starting " + m.Name)
			if err = m.release(); err != nil {
				return
			}
			t.awaitService(ctx, time.Now(), 1, t.recoveryTimeout)
		}
	})
}

// stop ends the member with SIGTERM, and keeps it down until release.
func (m *member) stop() error {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.held = true
	return m.Stop()
}

// pause freezes the members for longer than a new lease lasts. The lease's client is paused with them, as on a
// suspended machine, and renews it shortly after they continue.
func (t *trial) pause(ctx context.Context, f *fault) error {
	lease, err := t.grant(ctx, pausedTTL)
	if err != nil {
		return err
	}
	f.lift = func() error {
		t.work.Go(func() {
			sleep.For(ctx, resumed)
			_ = retry(ctx, t.recoveryTimeout, func(ctx context.Context) error { // the load reports other errors
				err := renew(ctx, f.members[0], lease)
				if errors.Is(err, errLeaseExpired) {
					t.leaseLost.Store(true)
					return nil
				}
				return err
			})
		})
		return each(f.members, func(m *member) error { return m.signal(syscall.SIGCONT) })
	}
	return each(f.members, func(m *member) error { return m.signal(syscall.SIGSTOP) })
}
