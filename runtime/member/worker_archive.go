package member

import (
	"context"
	"errors"

	"go.etcd.io/raft/v3/raftpb"
	"go.uber.org/zap"

	"sluice/runtime/backup/archive"
	"sluice/runtime/backup/archive/store"
	"sluice/stages/apply/members"
)

func (m *Member) openArchive() error {
	options := m.cfg.Archive
	if options.URL == "" {
		return nil
	}
	cfg, err := archive.Configure(options)
	cfg.ClusterID, cfg.SnapDir, cfg.Feed = m.boot.ClusterID, m.cfg.snapDir(), archive.NewFeed()
	cfg.Board, cfg.Connected, cfg.Applied = m.board, m.connected, m.applied.get
	cfg.AwaitStored = m.stored.AwaitStored
	cfg.CheckRoom = func(bytes int64) error {
		if options.IsS3() {
			return nil
		}
		return m.volumes.CheckBackup(options.URL, bytes)
	}
	m.archiving = &cfg
	return err
}

// archiveFeed returns the function that apply must call once buildArchive is called, or nil if the archive is off.
func (m *Member) archiveFeed() func(e *raftpb.Entry, revision int64, last bool) {
	if m.archiving == nil {
		return nil
	}
	return m.archiving.Feed.Applied
}

// buildArchive creates the archive stage. It follows buildSafeguards.
func (m *Member) buildArchive() {
	metrics := archive.NewMetrics(m.cfg.Metrics.Registry())
	if m.archiving == nil {
		return
	}
	m.env.Conditions.Probe("archive-base", metrics.OldBase())
	cfg, boot := *m.archiving, m.boot
	cfg.Member, cfg.Database, cfg.Ready, cfg.Metrics = m, m.apply, m.ready, metrics
	cfg.LeaseTTLMin = m.cfg.leaseTTLMin()
	cfg.Members = func() []members.Member { return m.apply.Tables().Members.List() }
	cfg.NewReader = func() archive.LogReader { return boot.WAL.Reader() }
	applied, _ := boot.Backend.ConsistentIndex()
	if o := m.cfg.Archive; !o.IsS3() && store.SameFileSystem(o.URL, m.cfg.snapDir()) {
		cfg.SharesVolume = true
		m.env.Log.Warn("the archive is on the data directory's file system, so it does not survive the loss of that",
			zap.String("archive-url", o.URL))
	}
	m.archive = archive.New(m.env, cfg, archive.Log{
		Index: boot.Index, Term: boot.Term, Entries: boot.Entries, Applied: applied, Revision: m.apply.Revision(),
	})
}

// runArchive runs the archive stage. It returns at once if the archive is off.
func (m *Member) runArchive(ctx context.Context) error {
	if m.archive == nil {
		return nil
	}
	return m.archive.Run(ctx)
}

// RequestArchiveBase asks the cluster to archive a base snapshot now. It returns the index of a log entry; the
// request is fulfilled once the health of a member shows a base with at least that index.
func (m *Member) RequestArchiveBase(ctx context.Context) (index uint64, err error) {
	if m.archive == nil {
		return 0, errors.New("this member has no --archive-url")
	}
	if err := m.commitNoop(ctx); err != nil { // no existing base has this entry
		return 0, err
	}
	index = m.applied.get()
	return index, m.archive.RequestBase(ctx, index)
}

// closeArchive ends runArchive after it has uploaded the last entries.
func (m *Member) closeArchive() {
	if m.archive != nil {
		m.archive.Close()
	}
}
