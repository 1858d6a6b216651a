// Package restore creates a member's data directory from a backup or an archive.
//
// The result is what etcdutl snapshot restore writes (contract/disk-and-peer.md section 14.2), without alarms and
// with a cluster ID that depends on the backup. All files are built in staging directories and the last step is a
// rename, so a crash never leaves part of a restore that a member would start from.
//
// A request for a past revision or time is met exactly or refused; a nearby state is never substituted.
//
// Guard runs in every member, and stops one that has missed its cluster's restore.
package restore

import (
	"cmp"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"
	"syscall"
	"time"

	"go.etcd.io/raft/v3/raftpb"
	"go.uber.org/zap"

	"sluice/runtime/backup/archive/replay"
	"sluice/runtime/dbcheck"
	"sluice/runtime/start/bootstrap"
	"sluice/runtime/workers/snapshots"
	"sluice/stages/apply/members"
	"sluice/stages/persist/snap"
	"sluice/stages/persist/wal"
)

// foundingTerm is the term of the entries that create a cluster.
const foundingTerm = 1

// stepBytes is how much of a file is read between two progress reports.
const stepBytes = 8 << 20

// Config describes a backup and the member to create from it. Fields without a comment mean the same as a member's.
type Config struct {
	File          string // the backup
	SkipHashCheck bool   // ignore the file's SHA-256 checksum; its structure is still checked

	Archive replay.Source // used in place of File if it has a URL
	Target  replay.Target // in Archive

	Name                string
	DataDir             string
	WALDir              string
	AdvertisePeerURLs   []string
	InitialCluster      string
	InitialClusterToken string // must be new; empty selects a random one, which only a cluster of one can use

	RevisionBump uint64 // if positive, added to the revision, which is then marked as compacted
	MappingBytes int    // of the database's memory mapping during the restore; 0 fits the file
	QuotaBytes   int64  // of the member, for a file that must be defragmented; 0 if unknown, negative for none

	// Progress, if not nil, is called repeatedly during each step. total is 0 for a step of unknown length.
	Progress func(step string, done, total int64)

	// BumpByClock derives the revision from the clock, in place of RevisionBump. Members that are restored one by one
	// cannot agree on that, so they get an error with the RevisionBump to use.
	BumpByClock bool
	// ResetRootPassword gives a restored root the initial password. It applies only to a cluster with auto.
	ResetRootPassword bool

	archived replay.Result // what Run has rebuilt from Archive
	unpacked bool          // File was compressed
	root     *rootUser     // see First
}

// Result describes a restored member.
type Result struct {
	MemberID, ClusterID uint64
	Members             int
	BackupRevision      int64
	Revision            int64         // after the bump
	Archived            replay.Result // the point that was restored; zero for a backup
}

// Run restores cfg.File or cfg.Archive. resolver compares the advertised peer URLs with those of the initial cluster.
func Run(ctx context.Context, cfg Config) (_ Result, err error) {
	if cfg.Progress == nil {
		cfg.Progress = func(string, int64, int64) {}
	}
	cluster, err := cfg.found(ctx)
	if err != nil {
		return Result{}, err
	}
	source, size, err := cfg.openSource()
	if err != nil {
		return Result{}, err
	}
	defer func() { _ = source.Close() }() // it was only read

	t, err := newTarget(cfg.DataDir, cfg.WALDir)
	if err != nil {
		return Result{}, err
	}
	defer func() { err = errors.Join(err, t.close()) }()
	if err := t.open(source); err != nil {
		return Result{}, err
	}
	facts, err := cfg.stage(ctx, source, size, t.stagedDatabase())
	if err != nil {
		return Result{}, err
	}
	result, err := cfg.build(ctx, t, cluster, facts)
	if err != nil {
		return Result{}, err
	}
	if err := ctx.Err(); err != nil {
		return Result{}, err
	}
	return result, t.commit(os.Rename)
}

func (c *Config) bumps() bool { return c.BumpByClock || c.RevisionBump > 0 }

// found derives the new cluster's IDs.
func (c *Config) found(ctx context.Context) (bootstrap.Founding, error) {
	cluster, err := bootstrap.Found(ctx, bootstrap.Config{
		Name: c.Name, AdvertisePeerURLs: c.AdvertisePeerURLs, InitialCluster: c.InitialCluster,
		InitialClusterToken: cmp.Or(c.InitialClusterToken, rand.Text()), Resolver: bootstrap.SystemResolver{},
		Logger: zap.NewNop(),
	})
	if err == nil && c.InitialClusterToken == "" && len(cluster.Members) > 1 {
		err = fmt.Errorf("a cluster of %d members needs --initial-cluster-token: "+
			"choose a value that was never used before, and give the same one to every member", len(cluster.Members))
	}
	return cluster, err
}

// openSource opens the backup. It returns nil for an archive.
func (c *Config) openSource() (_ *os.File, size int64, err error) {
	if c.Archive.URL != "" {
		return nil, 0, nil
	}
	return openBackup(c.File)
}

// stage writes the verified database of the backup or archive to path.
func (c *Config) stage(ctx context.Context, backup *os.File, size int64, path string) (facts dbcheck.Facts, err error) {
	if backup != nil {
		err = c.stageBackup(ctx, backup, size, path)
	} else {
		c.File, c.SkipHashCheck, c.Archive.Progress = c.Archive.URL, true, c.Progress
		c.archived, err = c.Archive.Rebuild(ctx, c.Target, path)
	}
	if err != nil {
		return facts, err
	}
	if facts, err = c.verify(ctx, path); err != nil {
		return facts, err
	}
	return facts, os.Truncate(path, facts.Bytes)
}

// openBackup opens a regular file that no member has open.
func openBackup(path string) (_ *os.File, size int64, err error) {
	f, err := os.OpenFile(path, os.O_RDONLY|syscall.O_NONBLOCK, 0) // opening a named pipe would block
	if err != nil {
		return nil, 0, err
	}
	info, err := f.Stat()
	switch {
	case err != nil:
	case !info.Mode().IsRegular():
		err = fmt.Errorf("%s is not a regular file", path)
	case isLocked(f, syscall.LOCK_SH):
		err = fmt.Errorf("%s is in use by a running member: stop it, or use etcdctl snapshot save", path)
	default:
		return f, info.Size(), nil
	}
	return nil, 0, errors.Join(err, f.Close())
}

// isLocked tries to lock f and reports whether another process prevents it. Some file systems have no locks.
func isLocked(f *os.File, how int) bool {
	return errors.Is(syscall.Flock(int(f.Fd()), how|syscall.LOCK_NB), syscall.EWOULDBLOCK)
}

func (c *Config) copyBackup(ctx context.Context, source io.Reader, size int64, path string) (err error) {
	const step = "Copying"
	dst, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, dst.Close()) }()
	for done := int64(0); done < size; done += stepBytes {
		if err := ctx.Err(); err != nil {
			return err
		}
		c.Progress(step, done, size)
		if _, err := io.CopyN(dst, source, min(stepBytes, size-done)); err != nil {
			return fmt.Errorf("copy %s: %w", c.File, err)
		}
	}
	c.Progress(step, size, size)
	return dst.Sync()
}

// verify checks the copy at path rather than the backup itself, so that the bytes checked are the bytes used.
func (c *Config) verify(ctx context.Context, path string) (dbcheck.Facts, error) {
	options := dbcheck.Options{
		Trailer: dbcheck.RequireTrailer, Progress: func(done, total int64) { c.Progress("Verifying", done, total) },
	}
	if c.SkipHashCheck {
		options.Trailer = dbcheck.IgnoreTrailer
	}
	facts, err := dbcheck.Check(ctx, path, options)
	if packed, ok := errors.AsType[dbcheck.PackedError](err); ok {
		if c.unpacked {
			return facts, fmt.Errorf("%s, once decompressed: %w", c.File, packed)
		}
		return facts, fmt.Errorf("%s: %w", c.File, packed)
	}
	if damage, ok := errors.AsType[*dbcheck.DamageError](err); ok {
		return facts, fmt.Errorf("%w; use another backup", &dbcheck.DamageError{Path: c.File, Err: damage.Err})
	}
	switch {
	case errors.Is(err, dbcheck.ErrNoTrailer):
		err = fmt.Errorf("%s: %w, so it is truncated or not a backup; "+
			"if it is a copy of member/snap/db, use --skip-hash-check", c.File, dbcheck.ErrNoTrailer)
	case err != nil:
		err = fmt.Errorf("verify %s: %w", c.File, err)
	}
	return facts, err
}

// build turns the staged copy of the backup into the files of a member of cluster.
func (c *Config) build(ctx context.Context, t *target, cluster bootstrap.Founding, facts dbcheck.Facts) (Result, error) {
	if err := checkNewIdentity(cluster.Members, facts.Members); err != nil {
		return Result{}, err
	}
	var earlier setAside
	if c.bumps() {
		earlier = c.highestSetAside(ctx)
	}
	revision, err := c.firstRevision(facts.Revision, len(cluster.Members), earlier, time.Now())
	if err != nil {
		return Result{}, err
	}
	c.RevisionBump = uint64(revision - facts.Revision)
	if c.archived.History != "" {
		cluster.ClusterID = c.archivedClusterID(cluster.ClusterID)
	} else if cluster.ClusterID, err = c.clusterID(ctx, t.stagedDatabase(), facts.Bytes, cluster.ClusterID); err != nil {
		return Result{}, err
	}
	if err := c.shrink(ctx, t.stagedDatabase(), facts); err != nil {
		return Result{}, err
	}
	c.Progress("Writing the new cluster's membership and log", 0, 0)
	table, err := c.rewrite(t.stagedDatabase(), cluster, revision)
	if err != nil {
		return Result{}, fmt.Errorf("update %s: %w", t.stagedDatabase(), err)
	}
	return Result{
		MemberID: cluster.MemberID, ClusterID: cluster.ClusterID, Members: len(cluster.Members),
		BackupRevision: facts.Revision, Revision: revision, Archived: c.archived,
	}, writeLog(t, cluster, table)
}

// clusterID derives the restored cluster's ID from the ID that an empty cluster would have, the bump, and the first
// size bytes of the backup at path. All first logs are alike, so only this ID keeps members with different data apart.
func (c *Config) clusterID(ctx context.Context, path string, size int64, empty uint64) (uint64, error) {
	const step = "Deriving the cluster ID"
	f, err := os.Open(path)
	if err != nil {
		return 0, err
	}
	defer func() { _ = f.Close() }() // it was only read
	hash := sha256.New()
	hash.Write(append(bigEndian(empty), bigEndian(c.RevisionBump)...))
	for done := int64(0); done < size; done += stepBytes {
		if err := ctx.Err(); err != nil {
			return 0, err
		}
		c.Progress(step, done, size)
		if _, err := io.CopyN(hash, f, min(stepBytes, size-done)); err != nil {
			return 0, fmt.Errorf("read %s: %w", path, err)
		}
	}
	c.Progress(step, size, size)
	return binary.BigEndian.Uint64(hash.Sum(nil)), nil
}

// archivedClusterID is clusterID for a point of an archive. Two replays give the same data, but not the same bytes.
func (c *Config) archivedClusterID(empty uint64) uint64 {
	sum := sha256.Sum256(fmt.Appendf(nil, "%d %d %s %d", empty, c.RevisionBump, c.archived.History, c.archived.Index))
	return binary.BigEndian.Uint64(sum[:])
}

// firstSnapshot covers the entries that would add the founding members.
func firstSnapshot(table *members.Table) *raftpb.Snapshot {
	return &raftpb.Snapshot{Data: snapshots.Data(table), Metadata: &raftpb.SnapshotMetadata{
		Index: new(uint64(len(table.List()))), Term: new(uint64(foundingTerm)), ConfState: table.ConfState(),
	}}
}

// writeLog writes the founding entries and a snapshot that covers them. Members added later then receive the database.
func writeLog(t *target, cluster bootstrap.Founding, table *members.Table) error {
	at := wal.Snapshot{Index: uint64(len(cluster.Entries)), Term: foundingTerm, ConfState: table.ConfState()}
	if _, err := snap.Open(snap.Config{Path: t.stagedSnap}).Save(firstSnapshot(table)); err != nil {
		return err
	}
	identity := wal.Metadata{NodeID: cluster.MemberID, ClusterID: cluster.ClusterID}
	log, err := wal.Create(wal.Config{Dir: t.stagedWAL}, identity)
	if err != nil {
		return err
	}
	for _, e := range cluster.Entries {
		log.AppendEntry(e)
	}
	log.AppendState(wal.HardState{Term: at.Term, Commit: at.Index})
	log.AppendSnapshot(at)
	return log.Close()
}
