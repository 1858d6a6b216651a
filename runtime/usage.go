package runtime

import (
	"context"

	"sluice/internal/usage"
	"sluice/stages/apply"
)

type (
	// UsageQuery selects the rows of a UsageReport.
	UsageQuery = usage.Query
	// UsageReport lists keys, live bytes, history bytes and recent writes by prefix. It contains key names.
	UsageReport = usage.Report
	// UsageRow is one prefix or key of a UsageReport.
	UsageRow = usage.Row
	// UsageQuota is one prefix quota and its use.
	UsageQuota = usage.Quota
)

// Usage reports on the keys and prefix quotas of a running member. The caller must not change the rows. Its cost to the
// member is bounded however often it is called.
func Usage(ctx context.Context, m *Member, q UsageQuery) (UsageReport, error) {
	report, err := m.usage.Report(ctx, q)
	if err == nil {
		report.Quotas = m.quota.Quotas()
	}
	return report, err
}

// Quotas returns the prefix quotas of a running member and their use. Unlike Usage, it walks no keys.
func Quotas(m *Member) []UsageQuota { return m.quota.Quotas() }

// FileUsage reports on a snapshot of Sluice or etcd, or on the database of a stopped member, without changing it.
func FileUsage(ctx context.Context, path string, q UsageQuery) (UsageReport, error) {
	return usage.OfFile(ctx, path, q)
}

func viewReader(store *apply.Stage) func(func(*apply.View)) {
	return func(read func(*apply.View)) {
		view := store.View()
		defer view.Release()
		read(view)
	}
}
