package runtime

import (
	"context"

	"sluice/runtime/workers/archive"
)

// ArchiveOptions configures a member's archive. The zero value turns it off.
type ArchiveOptions = archive.Options

// RequestArchiveBase asks the cluster of m to archive a base snapshot now. It returns the index of a log entry; the
// request is fulfilled once the health of a member shows a base with at least that index.
func RequestArchiveBase(ctx context.Context, m *Member) (index uint64, err error) {
	return m.recovery.RequestArchiveBase(ctx)
}
