package runtime

import (
	"context"

	"sluice/server/features/quotas/usage"
	"sluice/stages/apply"
)

// Usage reports on the keys and prefix quotas of a running member. The caller must not change the rows. Its cost to the
// member is bounded however often it is called.
func (m *Member) Usage(ctx context.Context, q usage.Query) (usage.Report, error) {
	report, err := m.usage.Report(ctx, q)
	if err == nil {
		report.Quotas = m.quota.Quotas()
	}
	return report, err
}

// Quotas returns the prefix quotas of a running member and their use. Unlike Usage, it walks no keys.
func (m *Member) Quotas() []usage.Quota { return m.quota.Quotas() }

func viewReader(store *apply.Stage) func(func(*apply.View)) {
	return func(read func(*apply.View)) {
		view := store.View()
		defer view.Release()
		read(view)
	}
}
