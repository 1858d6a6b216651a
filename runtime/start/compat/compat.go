// Package compat recognizes the data directories and peers of an etcd that is too old for Sluice to take over. It
// writes nothing.
//
// Up to etcd 3.5, the true membership and all v2 keys are in the snapshot files and the log, while Sluice relies on the
// database. The cluster version alone does not identify such a directory: a restored backup keeps the version of its
// source until every new member has run.
package compat

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
	"time"

	"go.etcd.io/raft/v3/raftpb"
	"go.uber.org/zap"

	"sluice/internal/sleep"
	"sluice/stages/apply/backend"
	"sluice/stages/apply/members"
	"sluice/stages/persist/snap"
	"sluice/stages/persist/wal"
)

// Oldest is the oldest release whose directories and peers Sluice accepts.
const Oldest = "3.6.0"

var oldest, _ = members.ParseVersion(Oldest)

// Paths locates a member's files.
type Paths struct{ DataDir, MemberDir, SnapDir, Database, LogDir string }

// Directory is the part of a data directory that shows which release wrote it.
type Directory struct {
	paths Paths
	db    database
	log   *wal.Recovery
	// snapshot is the file for the snapshot at which the log begins. It is nil if there is none.
	snapshot *raftpb.Snapshot
}

type database struct {
	index, term uint64
	members     *members.Table
}

// Read reads the log and a few pages of the database. It waits while another process has the database open. The result
// is nil for a directory without a log or with damage, which a start handles by itself.
func Read(ctx context.Context, p Paths, logger *zap.Logger) (*Directory, error) {
	db, err := readDatabase(ctx, p.Database, logger)
	if err != nil {
		return nil, ctx.Err()
	}
	snaps := snap.Open(snap.Config{Path: p.SnapDir})
	found, err := wal.Inspect(p.LogDir, snaps.NewestName())
	if errors.Is(err, wal.ErrLocked) {
		return nil, err
	} else if err != nil {
		return nil, nil
	}
	for _, path := range []*string{&p.DataDir, &p.MemberDir, &p.LogDir} { // for commands that work from anywhere
		if *path, err = filepath.Abs(*path); err != nil {
			return nil, err
		}
	}
	d := &Directory{paths: p, db: db, log: found.Recovery}
	if at := d.log.Snapshot; at.Index > 0 {
		d.snapshot, _ = snaps.Read(snap.Name(at.Term, at.Index)) // a start does not need it
		if db.index < at.Index {
			if received, err := readDatabase(ctx, snaps.DBPath(at.Index), logger); err == nil && received.index > 0 {
				d.db = received
			}
		}
	}
	return d, nil
}

// readDatabase treats a missing or empty file as a database without entries.
func readDatabase(ctx context.Context, path string, logger *zap.Logger) (database, error) {
	db := database{members: &members.Table{}}
	f, err := os.OpenFile(path, os.O_RDONLY|syscall.O_NONBLOCK, 0) // opening a named pipe would block
	if errors.Is(err, fs.ErrNotExist) {
		return db, nil
	} else if err != nil {
		return db, err
	}
	defer func() { _ = f.Close() }() // nothing was written
	if err := lockShared(ctx, f, logger); err != nil {
		return db, err
	}
	if info, err := f.Stat(); err != nil || info.Size() == 0 {
		return db, err
	}
	err = backend.Peek(f, func(r backend.Reader, info backend.FileInfo) error {
		set, err := members.Load(r, nil, 0, 0)
		if err == nil {
			db = database{index: info.Index, term: info.Term, members: set.Table()}
		}
		return err
	})
	return db, err
}

// lockShared waits until no member has f open. Other errors mean a file system without locks.
func lockShared(ctx context.Context, f *os.File, logger *zap.Logger) error {
	const interval, attemptsPerLogLine = 20 * time.Millisecond, 500
	for n := 0; errors.Is(syscall.Flock(int(f.Fd()), syscall.LOCK_SH|syscall.LOCK_NB), syscall.EWOULDBLOCK); n++ {
		if n%attemptsPerLogLine == 0 {
			logger.Info("db file is flocked by another process, or taking too long", zap.String("path", f.Name()))
		}
		if !sleep.For(ctx, interval) {
			return ctx.Err()
		}
	}
	return nil
}

// Verdict returns why Sluice must not start from d, or nil.
func (d *Directory) Verdict() *Refusal {
	version, at := d.clusterVersion(), d.log.Snapshot
	v2 := d.findV2(version)
	// The etcdctl of 3.4 resets the database's index, but neither its term nor its members.
	if at.Term == 1 && d.db.index == at.Index && d.db.term != 1 && d.membershipDiffers() != "" {
		return d.refuseRestore(v2)
	}
	switch {
	case v2.used && version.Less(oldest):
		writer := "etcd 3.5 or older"
		if version.Minor > 0 {
			writer = fmt.Sprintf("a cluster of etcd %d.%d", version.Major, version.Minor)
		}
		return d.refuse(fmt.Sprintf("it belongs to %s, and Sluice takes over only directories of etcd 3.6 and later",
			writer), v2)
	case version.Minor > 0 && !oldest.Less(version):
		// A database that does not know this member belongs to another log, which a start reports as such.
		if _, known := d.db.members.Get(d.log.Contents.Metadata.NodeID); known && d.membershipDiffers() != "" {
			return d.refuse("its database has a wrong membership, which etcd 3.5 and older can leave behind: "+
				d.membershipDiffers(), v2)
		}
	}
	return nil
}
