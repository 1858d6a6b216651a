package usage

import (
	"context"

	"sluice/runtime/dbcheck"
	"sluice/stages/apply/mvcc"
)

// OfFile reports on a snapshot, or on the database of a stopped member. It checks the whole file and does not change
// it. Like a member, it keeps the key index in memory.
func OfFile(ctx context.Context, path string, q Query) (report Report, err error) {
	if err := q.Check(); err != nil {
		return report, err
	}
	err = dbcheck.View(ctx, path, func(v *mvcc.View) error {
		report = analyse(v, v.Revision(), q)
		return nil
	})
	if err != nil {
		return Report{}, err
	}
	return report, nil
}
