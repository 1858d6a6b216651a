package apply

import (
	"context"

	"sluice/internal/changed"
	"sluice/stages/apply/backend"
	"sluice/stages/apply/mvcc"
)

// CheckDatabase decodes every bucket of r with the checks of a start. It builds no key index and changes nothing.
// It returns changed.ErrSum, with which a member still starts, only if all other checks have passed.
func CheckDatabase(ctx context.Context, r backend.Reader) error {
	if err := verifyTables(r); err != nil {
		return err
	}
	differs, err := mvcc.VerifyWithSum(ctx, r)
	if err != nil {
		return err
	}
	if _, err := loadStorage(r, discardWrites{}); err != nil || !differs {
		return backend.Report(r, err)
	}
	return changed.ErrSum
}
