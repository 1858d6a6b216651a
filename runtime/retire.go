package runtime

import (
	"context"
	"errors"

	"sluice/runtime/internal/retired"
)

// replicator runs the replicate stage, and retires a directory that turns out to have lost entries.
//
// It spares a member that has never seen a commit by any leader. When a cluster is restored or reset under its old IDs,
// one member at a time, the old leader stops the first ones in the same way.
func replicator(m *Member) runFunc {
	_, appliedTerm := m.backend.Durable()
	return func(ctx context.Context) error {
		err := m.replicate.Run(ctx)
		if appliedTerm > 1 && m.boot.HardState.Term > 1 && retired.LostEntries(err) {
			return m.directory.Retire(retired.ErrRolledBack, err)
		}
		return err
	}
}

// leaver stops the member after its removal, and retires a directory that was replaced in its absence.
func leaver(m *Member) runFunc {
	return func(ctx context.Context) error {
		err := m.leadership.RunRemoval(ctx)
		select {
		case <-m.ready: // an operator has removed it
		default:
			if errors.Is(err, ErrRemoved) && m.cfg.Auto != nil && m.self().Superseded(ctx) {
				return m.directory.Retire(retired.ErrSuperseded, err)
			}
		}
		return err
	}
}
