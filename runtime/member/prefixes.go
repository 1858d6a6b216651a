package member

import (
	"context"

	"go.uber.org/zap"

	"sluice/runtime/workers/system"
	"sluice/runtime/workers/worker"
)

// Prefixes accounts for the keys below prefixes. It is optional: server/features/quotas provides it.
type Prefixes interface {
	// Propose is a step of admission. It may wait, or refuse a write that would exceed a prefix quota.
	system.Proposer
	// Run samples the store until ctx ends.
	Run(ctx context.Context)
	// Largest returns a log field that names the prefixes which fill the store.
	Largest() zap.Field
}

// noPrefixes passes every write on.
type noPrefixes struct{ system.Proposer }

func (noPrefixes) Run(context.Context) {}
func (noPrefixes) Largest() zap.Field  { return zap.Skip() }

func (m *Member) runPrefixes(ctx context.Context) error {
	ctx, cancel := worker.UntilStop(ctx, m.env)
	defer cancel()
	m.prefixes.Run(ctx)
	return nil
}

// largestPrefixes may be passed to a component before admission is built.
func (m *Member) largestPrefixes() zap.Field { return m.prefixes.Largest() }
