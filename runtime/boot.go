package runtime

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"math"
	"os"
	"path/filepath"

	"go.etcd.io/raft/v3/raftpb"
	"go.uber.org/zap"
	"google.golang.org/protobuf/proto"

	"sluice/stages/apply/backend"
	"sluice/stages/apply/members"
	"sluice/stages/persist/snap"
	"sluice/stages/persist/wal"
)

// boot is what the data directory holds: the database, the log and whose they are.
type boot struct {
	backend  *backend.Backend
	snap     *snap.Dir
	wal      *wal.WAL
	local    uint64 // member id
	cluster  uint64
	index    uint64 // of the snapshot that the log stands on
	term     uint64 // its term
	hard     wal.HardState
	entries  []*raftpb.Entry // behind index
	existing bool            // the log was there before this start

	// members are those of the cluster that this start founds or joins, until the log has brought them into
	// the database; nil at every later start.
	members []members.Member
}

// open brings the data directory up, founding or joining a cluster where there is no log yet. ctx bounds what
// is asked of other members.
//
// Rule: contract/disk-and-peer.md section 5.
func (c *Config) open(ctx context.Context, metrics backend.Metrics, meters meters) (_ *boot, err error) {
	b := &boot{}
	defer func() {
		if err != nil {
			b.abandon()
		}
	}()
	if err := c.checkLogLocation(); err != nil {
		return nil, err
	}
	if err := c.makeDirs(); err != nil {
		return nil, err
	}
	b.snap = snap.Open(snap.Config{
		Disk: c.Disk, Path: c.snapDir(), Log: c.Logger.Named("snap"), UnsafeNoFsync: c.UnsafeNoFsync, Clock: meters.clock,
		Check: checkDatabase,
	})
	if _, err := b.snap.CleanUp(); err != nil {
		return nil, err
	}
	if !wal.Exists(c.disk(), c.walDir()) {
		if b.backend, err = c.openBackend(metrics, meters); err != nil {
			return nil, err
		}
		err = c.create(ctx, b)
	} else {
		err = c.reopen(ctx, b, metrics, meters)
	}
	if err != nil {
		return nil, withNextStep(err)
	}
	return b, nil
}

// checkDatabase passes a received database that is as of the entry of its snapshot.
func checkDatabase(path string, index uint64) error {
	at, err := backend.IndexOf(path)
	if err == nil && at != index {
		err = fmt.Errorf("the database is as of entry %d", at)
	}
	return err
}

// abandon gives up what open has opened so far.
func (b *boot) abandon() {
	if b.wal != nil {
		b.wal.Abandon()
	}
	if b.backend != nil {
		_ = b.backend.Close() // nothing was written: the first error is the one to tell
	}
}

func (c *Config) disk() wal.FS {
	if c.Disk == nil {
		return wal.Disk{}
	}
	return c.Disk
}

func (c *Config) makeDirs() error {
	for _, dir := range []string{c.DataDir, c.memberDir(), c.snapDir()} {
		if err := os.MkdirAll(dir, 0o700); err != nil {
			return fmt.Errorf("make data directory %s: %w", dir, err)
		}
		probe := filepath.Join(dir, ".probe")
		if err := os.WriteFile(probe, nil, 0o600); err != nil {
			return fmt.Errorf("cannot write to data directory: %w", err)
		}
		if err := os.Remove(probe); err != nil {
			return fmt.Errorf("cannot write to data directory: %w", err)
		}
		if info, err := os.Stat(dir); err == nil && info.Mode().Perm() != 0o700 {
			c.Logger.Warn("check file permission", zap.String("error", fmt.Sprintf(
				"directory %q exists, but the permission is %q. The recommended permission is %q to prevent possible unprivileged access to the data",
				dir, info.Mode(), os.ModeDir|0o700)))
		}
	}
	return nil
}

func (c *Config) openBackend(metrics backend.Metrics, meters meters) (*backend.Backend, error) {
	return backend.Open(backend.Config{
		Path: c.dbPath(), QuotaBytes: c.QuotaBytes, MappingBytes: c.MappingBytes,
		BufferBytesMax: c.BufferBytes,
		FreelistType:   c.FreelistType, UnsafeNoFsync: c.UnsafeNoFsync, Mlock: c.Mlock,
		BatchInterval: c.BatchInterval, BatchLimit: c.BatchLimit, DefragBytes: c.DefragBytes,
		Capacity: c.Mailboxes.Backend, Logger: c.Logger.Named("backend"), Metrics: metrics, Meter: meters.backend,
		Requests: meters.requests,
	})
}

func (c *Config) walConfig(meters meters) wal.Config {
	return wal.Config{
		Disk: c.Disk, Dir: c.walDir(), Log: c.Logger.Named("wal"), Clock: meters.clock, UnsafeNoFsync: c.UnsafeNoFsync,
		SegmentBytes: c.SegmentBytes, Zeroed: c.Metrics.Own.WALZeroed, TrackSyncs: true,
	}
}

// create makes the log of a new member. That of a founder begins with the conf changes of all founders,
// committed; that of a joiner is empty.
func (c *Config) create(ctx context.Context, b *boot) error {
	if ci, _ := b.backend.ConsistentIndex(); ci > 0 {
		return fmt.Errorf("database %s has applied entry %d, but there is no log in %s: "+
			"put the log back or name it with --wal-dir, or %s", c.dbPath(), ci, c.walDir(), replaceMember)
	}
	f, err := c.enter(ctx)
	if err != nil {
		return err
	}
	w, err := wal.Create(c.walConfig(meters{}), wal.Metadata{NodeID: f.local, ClusterID: f.cluster})
	if err != nil {
		return err
	}
	b.wal, b.local, b.cluster = w, f.local, f.cluster
	return c.begin(b, f)
}

// enter finds the cluster that a member without a log is of: the one it founds, or the one it joins.
func (c *Config) enter(ctx context.Context) (founding, error) {
	if c.LookUp != nil {
		text, err := c.LookUp(ctx)
		if err != nil {
			return founding{}, fmt.Errorf("error setting up initial cluster: %w", err)
		}
		c.InitialCluster = text
	}
	if c.NewCluster {
		return c.found(ctx)
	}
	return c.join(ctx)
}

// begin writes the founding conf changes.
func (c *Config) begin(b *boot, f founding) error {
	b.members = f.members
	if !c.NewCluster {
		return nil
	}
	b.entries = f.entries()
	b.hard = wal.HardState{Term: 1, Commit: uint64(len(b.entries))}
	for _, e := range b.entries {
		b.wal.AppendEntry(e)
	}
	b.wal.AppendState(b.hard)
	if _, err := b.wal.Flush(true); err != nil {
		return fmt.Errorf("found the cluster: %w", err)
	}
	return nil
}

// readBoth opens the database and reads the log concurrently: each of the two reads all of its files.
func (c *Config) readBoth(b *boot, metrics backend.Metrics, meters meters) (log *wal.Recovery, err error) {
	var logErr error
	done := make(chan struct{})
	go func() {
		defer close(done)
		log, logErr = wal.Recover(c.walConfig(meters), b.snap.NewestName())
	}()
	b.backend, err = c.openBackend(metrics, meters)
	<-done
	if err != nil {
		if logErr == nil {
			log.Abandon()
		}
		return nil, err
	}
	if logErr != nil { // the log may have been in use by a process whose end the database has been waiting for
		return wal.Recover(c.walConfig(meters), b.snap.NewestName())
	}
	return log, nil
}

// reopen opens an existing database and log. It repairs nothing until they have passed all checks, so that a refused
// start destroys no evidence.
func (c *Config) reopen(ctx context.Context, b *boot, metrics backend.Metrics, meters meters) error {
	b.existing = true
	log, err := c.readBoth(b, metrics, meters)
	if err != nil {
		return err
	}
	if err := c.checkHistory(b, log); err != nil {
		log.Abandon()
		return err
	}
	if b.wal, err = log.Resume(); err != nil {
		return err
	}
	contents, at := log.Contents, log.Snapshot
	if err := c.recoverDatabase(b, at, metrics, meters); err != nil {
		return err
	}
	removed, err := b.snap.ReleaseDB(math.MaxUint64) // of receptions that a death ended
	if err != nil {
		return err
	}
	for _, name := range removed {
		c.Logger.Info("removed a received database that was not installed", zap.String("path", name))
	}
	b.hard, b.entries = contents.HardState, contents.Entries
	b.local, b.cluster = contents.Metadata.NodeID, contents.Metadata.ClusterID
	b.index, b.term = at.Index, at.Term
	if r := contents.Repaired; r != nil {
		c.Logger.Info("repaired WAL", zap.String("path", r.Path), zap.String("broken-copy", r.Broken),
			zap.Int64("cut-at", r.Offset), zap.NamedError("cause", r.Cause))
	}
	ci, _ := b.backend.ConsistentIndex()
	// A power loss during the founding write can keep some of its entries without the hard state that commits them.
	tornFounding := c.NewCluster && b.hard.IsZero() && ci == 0
	if tornFounding || b.last() == 0 && (b.hard.IsZero() || !c.NewCluster) {
		return c.enterAgain(ctx, b)
	}
	return nil
}

// enterAgain goes on where a start ended between making the log and its first entry: with founding the cluster,
// or with waiting for the leader of the one that was joined, whose members no entry has told yet.
func (c *Config) enterAgain(ctx context.Context, b *boot) error {
	f, err := c.enter(ctx)
	if err != nil {
		return err
	}
	if f.local != b.local || f.cluster != b.cluster {
		return fmt.Errorf("the log in %s was made for member %x of cluster %x, the initial cluster gives %x of %x",
			c.walDir(), b.local, b.cluster, f.local, f.cluster)
	}
	return c.begin(b, f)
}

// receivedIndex returns the consistent index of the database that came with the snapshot at.
func (c *Config) receivedIndex(b *boot, at wal.Snapshot) (uint64, error) {
	ci, _ := b.backend.ConsistentIndex()
	path := b.snap.DBPath(at.Index)
	if _, err := os.Stat(path); errors.Is(err, fs.ErrNotExist) {
		return 0, fmt.Errorf("failed to recover v3 backend from snapshot: failed to find database snapshot file "+
			"(snap: snapshot file doesn't exist): database %s ends at entry %d, the log begins at %d, "+
			"%s is missing; %s", c.dbPath(), ci, at.Index, path, replaceMember)
	}
	// It may have been installed and written to, before the new name was durable.
	got, err := backend.IndexOf(path)
	if err == nil && got < at.Index {
		err = fmt.Errorf("%s ends at entry %d; %s", path, got, replaceMember)
	}
	if err != nil {
		return 0, fmt.Errorf("failed to recover v3 backend from snapshot: database %s ends at entry %d, "+
			"the log begins at %d: %w", c.dbPath(), ci, at.Index, err)
	}
	return got, nil
}

// recoverDatabase puts the database of a received snapshot in place when the log is ahead of the one here.
func (c *Config) recoverDatabase(b *boot, at wal.Snapshot, metrics backend.Metrics, meters meters) (err error) {
	ci, _ := b.backend.ConsistentIndex()
	if at.Index > ci {
		path := b.snap.DBPath(at.Index)
		c.Logger.Info("Recovering from snapshot backend", zap.String("path", path), zap.Uint64("index", at.Index))
		if err := b.backend.Close(); err != nil {
			return err
		}
		b.backend = nil
		if err := os.Rename(path, c.dbPath()); err != nil {
			return fmt.Errorf("put the snapshot's database in place: %w", err)
		}
		if b.backend, err = c.openBackend(metrics, meters); err != nil {
			return err
		}
		ci, _ = b.backend.ConsistentIndex()
	}
	if ci < at.Index && ci != 0 {
		return fmt.Errorf("database file (%s index %d) does not match with snapshot (index %d)", c.dbPath(), ci, at.Index)
	}
	return nil
}

// last is the index of the last entry in the log.
func (b *boot) last() uint64 { return b.index + uint64(len(b.entries)) }

// catchUpLog makes the log begin at the database's consistent index if it lacks that entry or has an uncommitted entry
// of another term in its place. checkHistory allows this only after etcd, which applies entries while it writes them,
// or after a run without fsync. The database is then treated like a received snapshot. Otherwise new entries would
// reuse its indexes, and apply would skip them.
func (b *boot) catchUpLog(conf *raftpb.ConfState, log *zap.Logger) error {
	ci, term := b.backend.ConsistentIndex()
	if ci <= b.index || ci <= b.last() && (term == 0 || term == b.entries[ci-b.index-1].GetTerm()) {
		return nil
	}
	log.Warn("the database is ahead of the log; the log goes on behind it",
		zap.Uint64("consistent-index", ci), zap.Uint64("last-log-index", b.last()))
	if term == 0 {
		return fmt.Errorf("database has applied entry %d, the log ends at %d, and no term is stored", ci, b.last())
	}
	if term > b.hard.Term {
		b.hard.Term, b.hard.Vote = term, 0 // a vote in that term would be in the log
	}
	b.hard.Commit = ci
	b.wal.AppendSnapshot(wal.Snapshot{Index: ci, Term: term, ConfState: conf})
	b.wal.AppendState(b.hard)
	if _, err := b.wal.Flush(true); err != nil {
		return fmt.Errorf("record that the log begins at %d: %w", ci, err)
	}
	b.index, b.term, b.entries = ci, term, nil
	return nil
}

func encodeConfChange(cc *raftpb.ConfChange) []byte {
	data, err := proto.MarshalOptions{Deterministic: true}.Marshal(cc)
	if err != nil {
		panic("runtime: encode conf change: " + err.Error()) // it has no field that can fail
	}
	return data
}
