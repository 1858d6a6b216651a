package doctor

import (
	"sluice/internal/changed"
	"sluice/runtime/dbcheck"
	"sluice/runtime/workers/fence"
	"sluice/stages/apply/members"
)

// evidence is everything that a diagnosis depends on.
type evidence struct {
	paths
	log         dbcheck.Log
	obsoleteErr error // damage in segments that a start does not need
	db          database
	received    *database // came with the log's snapshot; nil if db includes that snapshot

	restoring   error // a restore was interrupted; nothing else is examined
	location    error // the log is not, or not only, where --wal-dir says
	history     error // the log does not continue the database
	superseded  bool  // db has a bad record, but a start installs the received database without reading it
	rebuildable bool  // a start would succeed without db, from the log or the received database

	forcedIndex uint64 // the last entry that --force-new-cluster keeps

	badSnapshotFiles []error
	fence            *fence.Marker // nil if not fenced
	repairing        bool
	setAside         string // the database that a repair replaced; empty if there is none

	changedValues    []changed.Value // that the member has recorded
	changedValuesErr error           // their list is unreadable

	memberID, clusterID uint64           // zero if unknown
	members             []members.Member // empty if unknown
	removed             bool
	retired             error // why the directory is marked as out of date
	retiredPath         string
}

// paths holds the locations of a member's files.
type paths struct {
	dataDir, memberDir, logDir string
	hasMemberDir, hasLogDir    bool
	separateLog                bool   // logDir is not in its default location
	asideSuffix                string // gives an unused name when appended to memberDir, logDir or the database
}

type database struct {
	path    string
	facts   dbcheck.Facts // zero unless the database is sound
	missing bool
	damage  error
}

func (d database) sound() bool { return !d.missing && d.damage == nil }
