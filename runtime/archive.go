package runtime

import (
	"sluice/runtime/internal/recovery/archive"
	"sluice/runtime/internal/recovery/archive/replay"
)

// The types for writing and reading a continuous archive; see docs/backups.md.
type (
	// ArchiveOptions configures a member's archive. The zero value turns it off.
	ArchiveOptions = archive.Options
	// ArchiveSource reads an archive, with its methods List, Rebuild and Verify.
	ArchiveSource = replay.Source
	// ArchiveTarget selects a revision or a time. The zero value selects the newest state.
	ArchiveTarget = replay.Target
	// ArchiveHistory is a result of ArchiveSource.List.
	ArchiveHistory = replay.History
	// ArchiveVerdict is a result of ArchiveSource.Verify.
	ArchiveVerdict = replay.Verdict
)
