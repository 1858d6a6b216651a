package recovery

import (
	"context"

	"go.etcd.io/raft/v3/raftpb"

	"sluice/mailbox"
	"sluice/runtime/internal/bootstrap"
	"sluice/runtime/internal/recovery/archive"
	"sluice/stages/apply/members"
)

func (w *Workers) openArchive(clusterID uint64) error {
	options := w.cfg.Archive
	if options.URL == "" {
		return nil
	}
	store, recipients, err := options.Open()
	w.archiving = &archive.Config{
		Store: store, Recipients: recipients, Keep: options.Keep, ClusterID: clusterID, SnapDir: w.cfg.SnapDir,
		Feed: archive.NewFeed(), Board: w.Board, Connected: w.connected, Applied: w.cfg.Applied,
		CheckRoom: func(bytes int64) error {
			if options.IsS3() {
				return nil
			}
			return w.cfg.Space.CheckBackup(options.URL, bytes)
		},
	}
	return err
}

// ArchiveFeed returns the function that apply must call once BuildArchive is called, or nil if the archive is off.
func (w *Workers) ArchiveFeed() func(e *raftpb.Entry, revision int64, last bool) {
	if w.archiving == nil {
		return nil
	}
	return w.archiving.Feed.Applied
}

// BuildArchive creates the archive stage of a member that starts from boot. It follows Build.
func (w *Workers) BuildArchive(boot *bootstrap.Storage, leaseTTLMin int64) {
	metrics := archive.NewMetrics(w.cfg.Metrics.Registry())
	if w.archiving == nil {
		return
	}
	cfg, s := *w.archiving, &w.stages
	cfg.Member, cfg.Database, cfg.Ready, cfg.LeaseTTLMin, cfg.Metrics = s.Member, s.Store, s.Ready, leaseTTLMin, metrics
	cfg.Members = func() []members.Member { return s.Store.Tables().Members.List() }
	cfg.NewReader = func() archive.LogReader { return boot.WAL.ReaderWithReleased() }
	applied, _ := boot.Backend.ConsistentIndex()
	w.archive = archive.New(w.env, cfg, archive.Log{
		Index: boot.Index, Term: boot.Term, Entries: boot.Entries, Applied: applied, Revision: s.Store.Revision(),
	})
}

// RunArchive runs the archive stage. It returns at once if the archive is off.
func (w *Workers) RunArchive(ctx context.Context) error {
	if w.archive == nil {
		return nil
	}
	return w.archive.Run(ctx)
}

// CloseArchive ends RunArchive after it has uploaded the last entries.
func (w *Workers) CloseArchive() {
	if w.archive != nil {
		w.archive.Close()
	}
}

// Mailboxes returns the archive's mailbox, if there is one.
func (w *Workers) Mailboxes() []mailbox.Metered {
	if w.archive == nil {
		return nil
	}
	return []mailbox.Metered{w.archive.Mailbox()}
}
