package restore

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"sluice/runtime/start/bootstrap"
	"sluice/stages/apply/members"
)

// First is the database with which one member founds a cluster. It is empty unless Load fills it.
type First struct {
	// RootHash, if set, enables authentication. It is root's hashed password, unless the loaded data has a root.
	RootHash     string
	Restored     int64            // the revision that Load has found
	Time         time.Time        // of that revision, if it is from an archive
	Members      []members.Member // of the loaded data
	Removed      []uint64         // likewise
	Used         int64            // a revision that clients may have seen, if one is known
	KeptPassword bool             // Finish has left the password of a restored root

	path     string
	source   Config
	revision int64 // after the bump
}

// NewFirst stages a database in dir, in place of whatever dir holds.
func NewFirst(dir string) (*First, error) {
	return &First{path: filepath.Join(dir, databaseName)}, errors.Join(os.RemoveAll(dir), os.Mkdir(dir, dirMode))
}

// Load copies and verifies the backup or archive of source, as Run does. It ignores the fields about the member.
func (f *First) Load(ctx context.Context, source Config) error {
	backup, size, err := source.openSource()
	if err != nil {
		return err
	}
	defer func() { _ = backup.Close() }() // it was only read
	facts, err := source.stage(ctx, backup, size, f.path)
	if err != nil {
		return err
	}
	f.source, f.Restored, f.Members = source, facts.Revision, facts.Members.List()
	f.Removed, f.Time = facts.Members.RemovedIDs(), source.archived.Time
	f.revision, err = bump(facts.Revision, source.RevisionBump)
	if err != nil {
		return err
	}
	return source.shrink(ctx, f.path, facts)
}

// Finish writes the membership of p, and returns p with its first state.
func (f *First) Finish(p bootstrap.Place) (bootstrap.Place, error) {
	if f.RootHash != "" {
		f.source.root = &rootUser{hash: f.RootHash, reset: f.source.ResetRootPassword}
	}
	if f.source.BumpByClock {
		f.revision = NextRevision(max(f.Restored, f.Used), time.Now())
	}
	table, err := f.source.rewrite(f.path, bootstrap.Founding{MemberID: p.MemberID, Members: p.Members}, f.revision)
	if err != nil {
		return p, fmt.Errorf("update %s: %w", f.path, err)
	}
	f.KeptPassword = f.source.root != nil && f.source.root.kept
	p.Database, p.Snapshot = f.path, firstSnapshot(table)
	return p, nil
}
