package bootstrap

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"math"
	"os"

	"go.uber.org/zap"
	"golang.org/x/sync/errgroup"

	"sluice/stages/apply/backend"
	"sluice/stages/persist/snap"
	"sluice/stages/persist/wal"
)

// Open opens the data directory. If it has no log, Open creates or joins a cluster. ctx bounds requests to peers.
//
// Rule: contract/disk-and-peer.md section 5.
func Open(ctx context.Context, c Config) (_ *Storage, err error) {
	s := &Storage{cfg: &c}
	defer func() {
		if err != nil {
			s.Abandon()
		}
	}()
	if err := c.checkLogLocation(); err != nil {
		return nil, err
	}
	if err := c.discoverEarly(ctx); err != nil {
		return nil, err
	}
	if err := c.makeDirs(); err != nil {
		return nil, err
	}
	var checkRoom func(int64) error
	if c.Backend.Volume != nil {
		checkRoom = c.Backend.Volume.CheckCopy
	}
	s.Snap = snap.Open(snap.Config{
		Disk: c.WAL.Disk, Path: c.SnapDir, Log: c.Logger.Named("snap"),
		UnsafeNoFsync: c.WAL.UnsafeNoFsync, Clock: c.WAL.Clock,
		Check: c.checkDatabase, Identify: c.identifyDatabase, CheckRoom: checkRoom,
	})
	if _, err := s.Snap.RemoveTemporary(); err != nil {
		return nil, err
	}
	if !wal.Exists(c.disk(), c.WAL.Dir) {
		if s.Backend, err = backend.Open(c.Backend); err != nil {
			return nil, err
		}
		err = c.create(ctx, s)
	} else {
		err = c.reopen(ctx, s)
	}
	if err != nil {
		return nil, withNextStep(err)
	}
	return s, nil
}

func (c *Config) disk() wal.FS { return cmp.Or[wal.FS](c.WAL.Disk, wal.Disk{}) }

// create creates the log of a new member.
func (c *Config) create(ctx context.Context, s *Storage) error {
	if ci, _ := s.Backend.ConsistentIndex(); ci > 0 {
		return fmt.Errorf("database %s has applied entry %d, but there is no log in %s: "+
			"put the log back or set --wal-dir to its location, or %s", c.Backend.Path, ci, c.WAL.Dir, replaceMember)
	}
	if c.Seek != nil {
		return c.takePlace(ctx, s)
	}
	f, err := c.discover(ctx)
	if err != nil {
		return err
	}
	if err := c.makeLogDir(); err != nil {
		return err
	}
	if err := c.createLog(s, f.local, f.cluster); err != nil {
		return err
	}
	return c.writeInitialEntries(s, f)
}

func (c *Config) createLog(s *Storage, member, cluster uint64) error {
	metadata := wal.Metadata{NodeID: member, ClusterID: cluster}
	if err := wal.CheckNotLost(c.WAL, metadata); err != nil { // the member could vote twice in a term
		return fmt.Errorf("%w: put the log back, or %s", err, replaceMember)
	}
	w, err := wal.Create(c.WAL, metadata)
	if err != nil {
		return err
	}
	s.WAL, s.MemberID, s.ClusterID = w, member, cluster
	return nil
}

// discover determines the identity of a member without a log, in a new or an existing cluster.
func (c *Config) discover(ctx context.Context) (identity, error) {
	if c.discovered != nil {
		return c.discovered()
	}
	if c.LookUp != nil {
		text, err := c.LookUp(ctx)
		if err != nil {
			return identity{}, fmt.Errorf("error setting up initial cluster: %w", err)
		}
		c.InitialCluster = text
	}
	if c.NewCluster {
		return c.newCluster(ctx)
	}
	return c.join(ctx)
}

// writeInitialEntries commits one conf change per member of a new cluster. A joining member's log stays empty.
func (c *Config) writeInitialEntries(s *Storage, f identity) error {
	s.InitialMembers = f.members
	if !c.NewCluster {
		return nil
	}
	s.Entries = f.entries()
	s.HardState = wal.HardState{Term: 1, Commit: uint64(len(s.Entries))}
	for _, e := range s.Entries {
		s.WAL.AppendEntry(e)
	}
	s.WAL.AppendState(s.HardState)
	if _, err := s.WAL.Flush(true); err != nil {
		return fmt.Errorf("bootstrap the cluster: %w", err)
	}
	return nil
}

// readBoth opens the database and reads the log concurrently, because each reads all of its files.
func (c *Config) readBoth(s *Storage) (log *wal.Recovery, err error) {
	var reading errgroup.Group
	reading.Go(func() (err error) {
		log, err = wal.Recover(c.WAL, s.Snap.NewestName())
		return err
	})
	s.Backend, err = backend.Open(c.Backend)
	logErr := reading.Wait()
	if err != nil {
		if logErr == nil {
			log.Abandon()
		}
		return nil, err
	}
	if logErr != nil { // an exiting process may have held the log while backend.Open waited for its lock
		return wal.Recover(c.WAL, s.Snap.NewestName())
	}
	return log, nil
}

// reopen opens an existing database and log. It repairs nothing until they have passed all checks, so that a refused
// start destroys no evidence.
func (c *Config) reopen(ctx context.Context, s *Storage) error {
	s.Existing = true
	log, err := c.readBoth(s)
	if err != nil {
		return err
	}
	if err := c.checkHistory(s, log); err != nil {
		c.reportDatabaseAhead(s, log)
		log.Abandon()
		return err
	}
	if s.WAL, err = log.Resume(); err != nil {
		return err
	}
	contents, at := log.Contents, log.Snapshot
	if err := c.recoverDatabase(s, at); err != nil {
		return err
	}
	removed, err := s.Snap.ReleaseDB(math.MaxUint64) // left by transfers that a crash interrupted
	if err != nil {
		return err
	}
	for _, name := range removed {
		c.Logger.Info("removed a received database that was not installed", zap.String("path", name))
	}
	s.HardState, s.Entries = contents.HardState, contents.Entries
	s.MemberID, s.ClusterID = contents.Metadata.NodeID, contents.Metadata.ClusterID
	s.Index, s.Term = at.Index, at.Term
	if r := contents.Repaired; r != nil {
		c.Logger.Info("repaired WAL", zap.String("path", r.Path), zap.String("broken-copy", r.Broken),
			zap.Int64("cut-at", r.Offset), zap.NamedError("cause", r.Cause))
	}
	ci, _ := s.Backend.ConsistentIndex()
	if c.Seek != nil && s.LastIndex() == 0 && ci == 0 {
		return c.takePlace(ctx, s)
	}
	// A power loss during the founding write can keep some of its entries without the hard state that commits them.
	// A member that has a term is known to a leader, which will find it again.
	if s.HardState.IsZero() && (s.LastIndex() == 0 || c.NewCluster && ci == 0) {
		return c.resumeFirstStart(ctx, s)
	}
	return nil
}

// resumeFirstStart continues a start that created the log but ended before its first entry. Such a log does not list
// the members, so they are discovered again.
func (c *Config) resumeFirstStart(ctx context.Context, s *Storage) error {
	f, err := c.discover(ctx)
	if err != nil {
		return err
	}
	if f.local != s.MemberID || f.cluster != s.ClusterID {
		return fmt.Errorf("the log in %s belongs to member %x of cluster %x, but the flags give %x of %x",
			c.WAL.Dir, s.MemberID, s.ClusterID, f.local, f.cluster)
	}
	return c.writeInitialEntries(s, f)
}

// receivedIndex returns the consistent index of the database that came with the snapshot at.
func (c *Config) receivedIndex(s *Storage, at wal.Snapshot) (uint64, error) {
	ci, _ := s.Backend.ConsistentIndex()
	path := s.Snap.DBPath(at.Index)
	if _, err := os.Stat(path); errors.Is(err, fs.ErrNotExist) {
		missing := fmt.Errorf("failed to recover v3 backend from snapshot: failed to find database snapshot "+
			"file (snap: snapshot file doesn't exist): database %s ends at entry %d, the log begins at %d, "+
			"%s is missing", c.Backend.Path, ci, at.Index, path)
		return 0, &stateError{cause: lostError{missing}}
	}
	// It may have been installed and written to, before the new name was durable.
	got, err := c.Backend.IndexOf(path)
	if err == nil && got < at.Index {
		err = &stateError{cause: fmt.Errorf("%s ends at entry %d", path, got)}
	}
	if err != nil {
		return 0, fmt.Errorf("failed to recover v3 backend from snapshot: database %s ends at entry %d, "+
			"the log begins at %d: %w", c.Backend.Path, ci, at.Index, err)
	}
	return got, nil
}

// recoverDatabase installs the database of a received snapshot if the log starts after the current database ends.
func (c *Config) recoverDatabase(s *Storage, at wal.Snapshot) (err error) {
	ci, _ := s.Backend.ConsistentIndex()
	if at.Index > ci {
		path := s.Snap.DBPath(at.Index)
		c.Logger.Info("Recovering from snapshot backend", zap.String("path", path), zap.Uint64("index", at.Index))
		if err := s.Backend.Close(); err != nil {
			return err
		}
		s.Backend = nil
		if err := os.Rename(path, c.Backend.Path); err != nil {
			return fmt.Errorf("install the snapshot's database: %w", err)
		}
		if s.Backend, err = backend.Open(c.Backend); err != nil {
			return err
		}
		ci, _ = s.Backend.ConsistentIndex()
	}
	if ci < at.Index && ci != 0 {
		return fmt.Errorf("database file (%s index %d) does not match with snapshot (index %d)",
			c.Backend.Path, ci, at.Index)
	}
	return nil
}
