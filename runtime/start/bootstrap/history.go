package bootstrap

import (
	"errors"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"slices"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"sluice/internal/datadir"
	"sluice/stages/apply/backend"
	"sluice/stages/apply/members"
	"sluice/stages/persist/snap"
	"sluice/stages/persist/wal"
)

// checkLogLocation refuses a log in the default location when --wal-dir names another one. A restore without
// --wal-dir leaves such a log, and replaying the other log would undo the restore.
func (c *Config) checkLogLocation() error {
	standard := filepath.Join(c.MemberDir, "wal")
	if datadir.Same(standard, c.WAL.Dir) || !wal.Exists(c.disk(), standard) {
		return nil
	}
	if wal.Exists(c.disk(), c.WAL.Dir) {
		return fmt.Errorf("found two logs, in %s (--wal-dir) and in %s: keep the one that belongs to database %s "+
			"(after a restore without --wal-dir, the second) and move the whole other directory away",
			c.WAL.Dir, standard, c.Backend.Path)
	}
	return fmt.Errorf("there is no log in %s (--wal-dir), but there is one in %s: move it, or start without --wal-dir",
		c.WAL.Dir, standard)
}

// checkHistory verifies that the log continues the database. It modifies neither.
func (c *Config) checkHistory(s *Storage, log *wal.Recovery) error {
	if index, _ := s.Backend.ConsistentIndex(); index < log.Snapshot.Index { // a received database is about to replace this one
		received, err := c.receivedIndex(s, log.Snapshot)
		if err != nil {
			return err
		}
		return log.Check(c.applied(s.Snap, received, 0))
	}
	db, err := summarize(s.Backend)
	if err != nil {
		return err
	}
	return c.checkContinues(log, db, s.Snap)
}

// applied describes a database whose last entry has the given index and term.
func (c *Config) applied(snaps *snap.Dir, index, term uint64) wal.Applied {
	_, err := os.Stat(filepath.Join(c.MemberDir, rulesMarker)) // etcd removes the marker when it starts
	return wal.Applied{Index: index, Term: term, SnapshotIndex: snaps.NewestName().Index, Foreign: err != nil}
}

// checkContinues is checkHistory for a database that includes the log's snapshot.
func (c *Config) checkContinues(log *wal.Recovery, db databaseSummary, snaps *snap.Dir) error {
	if log.Snapshot.Term == 1 && db.index == log.Snapshot.Index {
		db.term = 1 // a restore with the etcdctl of 3.4 leaves the term of the backup
	}
	applied := c.applied(snaps, db.index, db.term)
	if err := db.matches(log); err != nil {
		err = fmt.Errorf("database %s and the log in %s have different histories: %w", c.Backend.Path, c.WAL.Dir, err)
		return &stateError{cause: err, remedy: "check --data-dir and --wal-dir"}
	}
	list, err := foldMembers(db.members, log.Contents.Entries, db.index, math.MaxInt) // a refused learner counts too
	if err != nil {
		return err
	}
	// Learners count too, and so does the membership before the unapplied changes, which may not be committed.
	applied.SoleVoter = len(list) == 1 && list[0].ID == log.Contents.Metadata.NodeID && len(db.members.List()) <= 1
	return log.Check(applied)
}

// databaseSummary is the part of a database that can be compared with a log. etcd's schema has no cluster ID.
type databaseSummary struct {
	index, term uint64
	members     *members.Table
	hasKeys     bool
}

func summarize(b *backend.Backend) (db databaseSummary, err error) {
	db.index, db.term = b.ConsistentIndex()
	reader := b.Acquire()
	defer reader.Release()
	err = b.Guard(func() error {
		set, err := members.Load(reader, nil, 0, 0)
		if err != nil {
			return backend.Report(reader, err)
		}
		db.members = set.Table()
		reader.Scan(backend.Key, nil, nil, func(_, _ []byte) bool {
			db.hasKeys = true
			return false
		})
		return nil
	})
	return db, err
}

// matches returns an error if the log cannot have produced the database.
func (db databaseSummary) matches(log *wal.Recovery) error {
	if db.index == 0 {
		return nil
	}
	if ids := initialVoters(log); len(ids) > 0 && !slices.ContainsFunc(ids, db.knows) {
		return fmt.Errorf("the database contains none of the log's members %x", ids)
	}
	// Term 1 holds only the conf changes that found a cluster. A restore adds a snapshot record after them.
	restoredLog := log.Snapshot.Term == 1
	if db.term == 1 && db.hasKeys && log.Snapshot.Index == 0 {
		return errors.New("the database was restored from a backup, but the log was not")
	}
	if restoredLog && log.Contents.HardState.Term == 1 && len(log.Contents.Entries) == 0 && db.term > 1 {
		return fmt.Errorf("the log has not been used since a restore, but the database has applied entry %d", db.index)
	}
	return nil
}

// knows reports whether id is or ever was a member.
func (db databaseSummary) knows(id uint64) bool {
	_, present := db.members.Get(id)
	return present || db.members.Removed(id)
}

// initialVoters returns the voters of the log's snapshot, or else the member that its first entry adds.
func initialVoters(log *wal.Recovery) []uint64 {
	entries := log.Contents.Entries
	if log.Snapshot.Index > 0 || len(entries) == 0 {
		return log.Snapshot.ConfState.GetVoters()
	}
	change := &raftpb.ConfChange{}
	if entries[0].GetType() != raftpb.EntryConfChange || proto.Unmarshal(entries[0].Data, change) != nil {
		return nil
	}
	return []uint64{change.GetNodeId()}
}
