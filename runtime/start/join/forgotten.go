package join

import (
	"context"
	"errors"
	"fmt"

	"sluice/internal/text"
	"sluice/runtime/backup/archive/saved"
	"sluice/runtime/backup/restorable"
)

// checkPin returns an error if a cluster has already run with the setting pin, and a state after revision is saved or
// may be. list returns the saved states.
func checkPin(ctx context.Context, places restorable.Places, pin restorable.Pin, revision int64,
	list func(context.Context) ([]saved.State, error),
) error {
	marks := places.Marks(ctx, pin)
	if len(marks) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, listingMax)
	defer cancel()
	states, err := list(ctx)
	var obstacle string
	switch highest, _ := saved.Latest(states); {
	case highest.Revision > revision:
		obstacle = "it would pass over " + highest.String()
	case err != nil && !errors.Is(err, errNoDirectory):
		obstacle = "there may be a newer state: " + err.Error()
	default:
		return nil
	}
	return fmt.Errorf("instead of using its --initial-restore again, because an earlier cluster has run with that "+
		"setting, and %s. To restore the newest saved state, restart every member with --initial-cluster-state=auto "+
		"--initial-restore=latest, and without --timeline, --to-revision or --to-time. To give up that state, delete %s",
		obstacle, text.List(marks))
}

// awaitsConsent reports whether the founder must wait, because its setting may have been forgotten. revision is that of
// its source.
func (s *Seeker) awaitsConsent(ctx context.Context, revision int64, peers []applicant) bool {
	err := checkPin(ctx, s.Saved, s.Pin, revision, func(ctx context.Context) ([]saved.State, error) {
		return s.savedStates(ctx, peers)
	})
	s.heldAt = nil
	if err != nil {
		s.heldAt = &revision
		s.retry(0, waits("%v", err))
	}
	return err != nil
}

// CheckNotForgotten is CheckNothingSaved for a member with --initial-restore=none, whose Pin is pin.
func CheckNotForgotten(ctx context.Context, places restorable.Places, pin restorable.Pin) error {
	if err := checkPin(ctx, places, pin, 0, places.States); err != nil {
		return fmt.Errorf("this member has no data, and stops %w", err)
	}
	return nil
}
