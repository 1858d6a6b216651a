package bootstrap

import (
	"cmp"
	"errors"

	"sluice/runtime/dbcheck"
	"sluice/stages/apply/members"
	"sluice/stages/persist/snap"
	"sluice/stages/persist/wal"
)

// The checks in this file are those of Open, for a caller that must not modify the data directory. They use only the
// paths in Config. Their errors do not end with the advice to replace the member.

// CheckLogLocation returns an error if the default location holds a log although WAL.Dir is another directory.
func (c *Config) CheckLogLocation() error { return c.checkLogLocation() }

// CheckHistory returns an error if log does not continue db. The zero Facts stand for a missing database.
func (c *Config) CheckHistory(log *wal.Recovery, db dbcheck.Facts) error {
	summary := databaseSummary{
		index: db.Index, term: db.Term, members: cmp.Or(db.Members, &members.Table{}), hasKeys: db.HasRecords,
	}
	err := c.checkContinues(log, summary, snap.Open(snap.Config{Path: c.SnapDir}))
	if lost, ok := errors.AsType[*stateError](err); ok {
		return lost.withoutReplacement()
	}
	return err
}

// CheckReceived is CheckHistory for a received database that the next start would install.
func (c *Config) CheckReceived(log *wal.Recovery, db dbcheck.Facts) error {
	return log.Check(c.applied(snap.Open(snap.Config{Path: c.SnapDir}), db.Index, 0))
}
