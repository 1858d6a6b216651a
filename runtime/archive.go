package runtime

import (
	"context"

	"sluice/internal/archive/format"
	"sluice/internal/archive/replay"
	"sluice/runtime/internal/recovery/archive"
)

// The types for writing and reading a continuous archive; see docs/backups.md. Every exported field and method of
// theirs is public API, so what only the commands need is a function of the internal package.
type (
	// ArchiveOptions configures a member's archive. The zero value turns it off.
	ArchiveOptions = archive.Options
	// ArchiveSource reads an archive, with its methods List, Bases, Rebuild, Changes and Verify.
	ArchiveSource = replay.Source
	// ArchiveTarget selects a revision or a time. The zero value selects the newest state.
	ArchiveTarget = replay.Target
	// ArchiveHistory is a result of ArchiveSource.List.
	ArchiveHistory = replay.History
	// ArchiveVerdict is a result of ArchiveSource.Verify.
	ArchiveVerdict = replay.Verdict
	// ArchivePoint is the state after a log entry.
	ArchivePoint = format.Point
	// ArchiveRange is an interval in which every revision can be restored.
	ArchiveRange = format.Range
	// ArchiveWindow selects the changes for ArchiveSource.Changes.
	ArchiveWindow = replay.Window
	// ArchiveChange is a result of ArchiveSource.Changes.
	ArchiveChange = replay.Change
	// ArchiveShortError is the error of ArchiveSource.Rebuild for a time after the archive's end.
	ArchiveShortError = replay.ShortError
)

// RequestArchiveBase asks the cluster of m to archive a base snapshot now. It returns the index of a log entry; the
// request is fulfilled once the health of a member shows a base with at least that index.
func RequestArchiveBase(ctx context.Context, m *Member) (index uint64, err error) {
	return m.recovery.RequestArchiveBase(ctx)
}
