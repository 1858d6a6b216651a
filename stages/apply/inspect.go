package apply

import (
	"context"

	"sluice/stages/apply/backend"
)

// CheckDatabase decodes every bucket of r with the checks of a start. It builds no key index and changes nothing.
func CheckDatabase(ctx context.Context, r backend.Reader) error {
	if err := verifyImage(ctx, r); err != nil {
		return err
	}
	_, err := loadStorage(r, discardWrites{})
	return backend.Report(r, err)
}
