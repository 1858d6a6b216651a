package member

import (
	"context"
	"time"

	"sluice/stages/apply"
	"sluice/stages/expire"
	"sluice/stages/watch"
)

// steppedReaders has the tasks that AddReaders adds.
type steppedReaders [TaskCompact + 1]struct {
	runnable func() bool
	step     func(context.Context) error
}

// AddReaders gives the member the watch and expire stages and a compactor, and returns the stages for clients' calls
// and for ticks. Call it between AddPropose and Begin. adjust can change the watch stage's limits.
func (s *Stepped) AddReaders(adjust func(*watch.Config)) (*watch.Stage, *expire.Stepper) {
	m, view := s.m, s.View()
	defer view.Release()
	m.buildReaders(view, func(c *watch.Config) {
		adjust(c)
		c.Workers, c.Jitter, c.Requests = 1, nil, nil
		c.Now = func() time.Time { return time.Unix(0, m.meters.clock()) }
	})
	m.buildLeases()
	leases, scanner := expire.NewStepper(m.expire, s.propose.Barrier), m.watch.Workers()[0]
	compactor := &apply.Compactor{Stage: m.apply}
	s.readers = &steppedReaders{
		TaskWatch:   {m.watch.Runnable, func(context.Context) error { return m.watch.Step() }},
		TaskScan:    {scanner.Runnable, scanner.Step},
		TaskExpire:  {leases.Runnable, func(context.Context) error { return leases.Step() }},
		TaskRevoke:  {func() bool { return len(m.revoking.Receiver().Ready()) > 0 }, m.revoker.Step},
		TaskCompact: {compactor.Runnable, compactor.Step},
	}
	return m.watch, leases
}
