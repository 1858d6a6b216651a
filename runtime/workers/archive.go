package workers

import (
	"context"
	"errors"

	"go.etcd.io/raft/v3/raftpb"
	"go.uber.org/zap"

	"sluice/mailbox"
	"sluice/runtime/backup/archive"
	"sluice/runtime/backup/archive/store"
	"sluice/runtime/start/bootstrap"
	"sluice/stages/apply/members"
)

func (w *Set) openArchive(clusterID uint64) error {
	options := w.cfg.Archive
	if options.URL == "" {
		return nil
	}
	cfg, err := archive.Configure(options)
	cfg.ClusterID, cfg.SnapDir, cfg.Feed = clusterID, w.cfg.SnapDir, archive.NewFeed()
	cfg.Board, cfg.Connected, cfg.Applied = w.Board, w.connected, w.cfg.Applied
	cfg.AwaitStored = w.cfg.AwaitStored
	cfg.CheckRoom = func(bytes int64) error {
		if options.IsS3() {
			return nil
		}
		return w.cfg.Space.CheckBackup(options.URL, bytes)
	}
	w.archiving = &cfg
	return err
}

// ArchiveFeed returns the function that apply must call once BuildArchive is called, or nil if the archive is off.
func (w *Set) ArchiveFeed() func(e *raftpb.Entry, revision int64, last bool) {
	if w.archiving == nil {
		return nil
	}
	return w.archiving.Feed.Applied
}

// BuildArchive creates the archive stage of a member that starts from boot. It follows Build.
func (w *Set) BuildArchive(boot *bootstrap.Storage, leaseTTLMin int64) {
	metrics := archive.NewMetrics(w.cfg.Metrics.Registry())
	if w.archiving == nil {
		return
	}
	w.env.Conditions.Probe("archive-base", metrics.OldBase())
	cfg, s := *w.archiving, &w.stages
	cfg.Member, cfg.Database, cfg.Ready, cfg.LeaseTTLMin, cfg.Metrics = s.Member, s.Store, s.Ready, leaseTTLMin, metrics
	cfg.Members = func() []members.Member { return s.Store.Tables().Members.List() }
	cfg.NewReader = func() archive.LogReader { return boot.WAL.Reader() }
	applied, _ := boot.Backend.ConsistentIndex()
	if o := w.cfg.Archive; !o.IsS3() && store.SameFileSystem(o.URL, w.cfg.SnapDir) {
		cfg.SharesVolume = true
		w.env.Log.Warn("the archive is on the data directory's file system, so it does not survive the loss of that",
			zap.String("archive-url", o.URL))
	}
	w.archive = archive.New(w.env, cfg, archive.Log{
		Index: boot.Index, Term: boot.Term, Entries: boot.Entries, Applied: applied, Revision: s.Store.Revision(),
	})
}

// RunArchive runs the archive stage. It returns at once if the archive is off.
func (w *Set) RunArchive(ctx context.Context) error {
	if w.archive == nil {
		return nil
	}
	return w.archive.Run(ctx)
}

// RequestArchiveBase asks the uploader for a new base, and returns an entry that this base will have.
func (w *Set) RequestArchiveBase(ctx context.Context) (index uint64, err error) {
	if w.archive == nil {
		return 0, errors.New("this member has no --archive-url")
	}
	if err := w.commitNoop(ctx); err != nil { // no existing base has this entry
		return 0, err
	}
	index = w.cfg.Applied()
	return index, w.archive.RequestBase(ctx, index)
}

// CloseArchive ends RunArchive after it has uploaded the last entries.
func (w *Set) CloseArchive() {
	if w.archive != nil {
		w.archive.Close()
	}
}

// Mailboxes returns the archive's mailbox, if there is one.
func (w *Set) Mailboxes() []mailbox.Metered {
	if w.archive == nil {
		return nil
	}
	return []mailbox.Metered{w.archive.Mailbox()}
}
