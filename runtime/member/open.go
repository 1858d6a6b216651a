package member

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"sluice/runtime/acts"
	"sluice/runtime/restore"
	"sluice/runtime/start/bootstrap"
	"sluice/runtime/start/notice"
	"sluice/runtime/start/retired"
	"sluice/runtime/workers/leadership"
	"sluice/runtime/workers/repair"
	"sluice/runtime/workers/space"
	"sluice/runtime/workers/worker"
)

// New opens the data directory and builds the member. Nothing runs until Start; a caller that does not start it must
// call Abandon. ctx bounds a repair, and the requests to peers of a member that founds or joins a cluster.
func New(ctx context.Context, cfg Config) (*Member, error) {
	// Refuse the directory or the cluster of an etcd that is too old, before anything is written.
	directory := repairConfig(cfg)
	if err := directory.Storage.CheckCompatible(ctx); err != nil {
		return nil, err
	}

	// Open the directory and build the stages. If the database is damaged, repair it and try again.
	var m *Member
	outcome, err := repair.Open(ctx, directory, func() (err error) {
		m, err = open(ctx, cfg)
		return err
	})
	if errors.Is(err, repair.ErrRemoved) {
		return nil, fmt.Errorf("%w: %w", err, leadership.ErrRemoved)
	} else if err != nil {
		return nil, err
	}
	m.noteRepair(outcome)

	// Compare the data with the peers'.
	if m.cfg.InitialCorruptCheck && m.boot.Existing {
		if err := m.corruption.CheckOrFence(ctx, m.fence, m.cfg.repairsItself()); err != nil {
			m.Abandon()
			return nil, err
		}
	}

	// Register metrics, settings and traces. This comes last, because it cannot be repeated.
	m.cfg.Metrics.SetFlow(m.mailboxes, m.meters.all())
	m.cfg.Metrics.AddTurns("client", m.propose.Turns)
	m.cfg.Settings.Add(m.settings()...)
	local := m.home()
	m.meterGates(&local)
	m.setLive()
	m.publishHealth()
	m.cfg.Conditions.Probe("leases", overdueLeases(m.cfg.Metrics))
	m.cfg.Conditions.Probe("views", heldView(m.apply.OldestView))
	m.cfg.Conditions.Probe("force", forgottenForce(cfg.ForceNewCluster, m.boot.ForceMark(), m.net.Members))
	notice.Show(m.log, m.cfg.snapDir(), m.boot.ClusterID, m.cfg.Conditions, m.cfg.Metrics.Registry())
	m.cfg.Tracer.Settle(local)
	return m, nil
}

// open is one attempt to build a member from its data directory. A failed attempt leaves the directory closed.
func open(ctx context.Context, cfg Config) (*Member, error) {
	interrupted := cfg.historyInterrupted()
	m, err := openStorage(ctx, cfg)
	if err != nil {
		return nil, err
	}
	// A forced start that a crash has interrupted is completed with or without the flag.
	if m.boot.Existing && (cfg.ForceNewCluster || m.boot.BumpPending()) {
		err := forceNewCluster(ctx, m)
		m.closeStorage() // everything is synced
		if err != nil {
			return nil, err
		}
		if m, err = openStorage(ctx, cfg); err != nil {
			return nil, err
		}
	}
	if interrupted {
		m.foreignTerm = m.boot.HardState.Term
	}
	if err = m.build(); err == nil {
		err = m.cfg.self(m.boot.ClusterID, m.Tables().Members).CheckNotCloned(ctx)
	}
	if err != nil {
		m.closeStorage()
		return nil, err
	}
	m.boot.RecordForce()
	return m, nil
}

// openStorage opens the data directory, creating or joining a cluster if it is empty. The member has no stages yet.
func openStorage(ctx context.Context, cfg Config) (*Member, error) {
	if err := restore.CheckFinished(cfg.DataDir); err != nil {
		return nil, err
	}
	if err := cfg.Archive.Check(); err != nil {
		return nil, err
	}
	cfg = cfg.withDefaults()
	m := &Member{
		cfg: cfg, log: cfg.Logger, meters: newMeters(cfg.TrailBytes, cfg.Clock), tokens: cfg.tokens(),
		started: time.Now(), witness: &acts.Witness{Events: cfg.Events},
		volumes: cfg.newVolumes(), applied: newAppliedIndex(), noSpace: worker.NewSignal(), removed: worker.NewSignal(),
		ready: make(chan struct{}), isolated: make(chan struct{}), stopping: make(chan struct{}), patience: cutPatience,
		stored: storedIndex{newAppliedIndex()}, retained: newRetention(cfg.Options), quotaRaised: worker.NewSignal(),
	}
	m.beginStop = sync.OnceFunc(func() { close(m.stopping) })
	m.net.m = m // components may ask about connections while they are built
	m.pacing = newPacing(m.volumes)

	storage := cfg.storageConfig(m.volumes)
	storage.Backend.Meter, storage.Backend.Requests = m.meters.backend, m.meters.requests
	storage.Backend.Volume, storage.Backend.Pacer = copyRoom{m}, m.pacing.Pacer
	if cfg.Auto != nil {
		storage.Seek = cfg.newSeeker(storage, m.volumes).Seek
	}
	var err error
	if m.boot, err = bootstrap.Open(ctx, storage); err != nil {
		return nil, err
	}
	m.backend, m.pacing.database = m.boot.Backend, m.boot.Backend
	m.logSpace = space.Log{
		WAL: m.boot.WAL, Snap: m.boot.Snap, WALsMax: cfg.WALsMax, SnapshotsMax: cfg.SnapshotsMax,
		Volumes: m.volumes, VoterDown: m.net.voterDown,
	}
	m.env = worker.Env{
		ID: m.boot.MemberID, Log: m.log, Stopping: m.stopping, Conditions: cfg.Conditions, Pacer: m.pacing.Pacer,
		Heartbeat: cfg.Heartbeat, Election: cfg.Election, RequestTimeout: cfg.requestTimeout(),
	}
	_, appliedTerm := m.boot.Backend.Durable()
	m.directory = retired.Directory{
		SnapDir: cfg.snapDir(), MemberID: m.boot.MemberID, ClusterID: m.boot.ClusterID,
		AppliedTerm: min(appliedTerm, m.boot.HardState.Term),
	}
	if err = m.directory.Check(); err == nil {
		err = m.openSafeguards()
	}
	if err != nil {
		m.closeStorage()
		return nil, err
	}
	return m, nil
}

// closeStorage closes the data directory of a member that is not fully built.
func (m *Member) closeStorage() {
	if m.apply != nil {
		m.apply.Close() // its view keeps the database locked
	}
	m.boot.Abandon()
}
