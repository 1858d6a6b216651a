package member

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"go.etcd.io/raft/v3/raftpb"
	"go.uber.org/zap"

	"sluice/mailbox"
	"sluice/runtime"
	"sluice/runtime/acts"
	"sluice/runtime/address"
	"sluice/runtime/backup/archive"
	"sluice/runtime/reconfig"
	"sluice/runtime/restore"
	"sluice/runtime/start/bootstrap"
	"sluice/runtime/start/compare"
	"sluice/runtime/start/join"
	"sluice/runtime/start/retired"
	"sluice/runtime/workers/announce"
	"sluice/runtime/workers/autodefrag"
	"sluice/runtime/workers/fence"
	"sluice/runtime/workers/leadership"
	"sluice/runtime/workers/leases"
	"sluice/runtime/workers/monitor"
	"sluice/runtime/workers/repair"
	"sluice/runtime/workers/roles"
	"sluice/runtime/workers/scrub"
	"sluice/runtime/workers/snapshots"
	"sluice/runtime/workers/space"
	"sluice/runtime/workers/system"
	"sluice/runtime/workers/worker"
	"sluice/stages/apply"
	"sluice/stages/apply/auth"
	"sluice/stages/apply/backend"
	"sluice/stages/apply/members"
	"sluice/stages/apply/mvcc"
	"sluice/stages/courtesy"
	"sluice/stages/expire"
	"sluice/stages/persist"
	"sluice/stages/propose"
	"sluice/stages/replicate"
	"sluice/stages/watch"
	"sluice/tracing"
	"sluice/tracing/metrics"
)

// Member is one member of a cluster: all stages, connected. New builds it, Start runs it, Stop ends it.
// Edges describes how its stages and workers are connected.
type Member struct {
	// Fixed at New.
	cfg     Config
	log     *zap.Logger
	boot    *bootstrap.Storage
	env     worker.Env
	meters  meters
	tokens  auth.Tokens
	started time.Time
	witness *acts.Witness
	// foreignTerm is the last term whose lease checkpoints must not be trusted; see historyInterrupted.
	foreignTerm uint64
	// comparesHistory is the result of wantsComparison, before apply has written anything.
	comparesHistory bool

	// The stages, fixed at New, in the order in which they start.
	backend   *backend.Backend
	watch     *watch.Stage
	expire    *expire.Stage
	apply     *apply.Stage
	persist   *persist.Stage
	replicate *replicate.Stage
	propose   *propose.Stage

	// Their mailboxes, as far as runtime makes them.
	watchIn   *mailbox.Mailbox[watch.Inbound]
	expireIn  *mailbox.Mailbox[expire.Inbound]
	applyIn   *credited[apply.Message]
	persistIn *credited[persist.Message]
	rereading *mailbox.Mailbox[persist.Reread]
	revoking  *mailbox.Mailbox[leases.Revocation]

	// The components around the stages, fixed at New.
	net        network
	board      *announce.Board
	fence      *fence.Fence
	guard      *fence.Guard
	leadership *leadership.Controller
	snapshots  *snapshots.Source
	leases     *leases.Router
	revoker    *leases.Revoker
	suspender  *leases.Suspender
	alarms     system.Alarms
	publisher  *system.Publisher
	comparison *compare.Worker
	versions   *monitor.Versions
	corruption *monitor.Corruption
	disk       *monitor.Disk
	service    *monitor.Service
	directory  retired.Directory
	learners   *monitor.Learners
	changes    *reconfig.Checker
	volumes    *space.Volumes
	space      *space.Guard
	logSpace   space.Log
	prefixes   Prefixes
	timed      *system.Timed // in front of prefixes

	// The workers for recovery and upkeep that other components call, fixed at New.
	own          system.Proposer // takes their entries
	restoreGuard *restore.Guard
	scrubber     *scrub.Scrubber
	roles        *roles.Controller
	host         *join.Host      // nil without Config.Auto
	promotion    *join.Promotion // nil without Config.Auto, and for a replica
	donor        *repair.Donor
	arbiter      *repair.Arbiter
	requester    *repair.Requester  // nil unless the member repairs itself
	defrag       *autodefrag.Worker // nil without AutoDefrag and CompactNearQuota
	archiving    *archive.Config    // nil without an archive URL; buildArchive completes it
	archive      *archive.Stage     // nil without an archive URL

	// Signals from apply, which is built before their receivers.
	removed worker.Signal // this member was removed from the cluster
	noSpace worker.Signal // a write exceeded the quota

	// What the tunable settings reach.
	retained    *retention
	quotaRaised worker.Signal
	early       []func(context.Context) // changes from before Start, for stages that must run to take them

	loops   *runtime.Supervisor
	applied *appliedIndex
	stored  storedIndex
	backlog atomic.Int64  // bytes appended but not applied; replicate writes it, the space guard reads it
	overdue atomic.Uint64 // see leases.Committed
	pacing  *pacing

	ready     chan struct{} // closed when the member is published, and has its intended role
	isolated  chan struct{} // closed when a restarted member finds no quorum
	stopping  chan struct{} // closed when Stop begins or a stage has failed
	patience  time.Duration // cutPatience
	beginStop func()        // closes stopping, once
	ending    sync.Once     // the first Stop ends the member
	outcome   error         // of ending
}

// meters are the stages' histograms and trails.
type meters struct {
	clock                                                      func() int64
	trails                                                     *tracing.Trails
	requests                                                   *courtesy.Requests
	propose, replicate, persist, apply, backend, watch, expire *tracing.Stage
}

func newMeters(trailBytes int, clock func() int64) meters {
	t := tracing.NewTrails(trailBytes)
	all := tracing.NewStage("propose", nil) // what clients write passes through it
	return meters{
		clock: clock, trails: t, requests: courtesy.Watch(all.Meter().Batches),
		propose: all, replicate: tracing.NewStage("replicate", t.Append),
		persist: tracing.NewStage("persist", t.Persist), apply: tracing.NewStage("apply", t.Apply),
		backend: tracing.NewStage("backend", t.Flush), watch: tracing.NewStage("watch", t.Watch),
		expire: tracing.NewStage("expire", nil),
	}
}

func (m meters) all() (list []*metrics.Stage) {
	for _, s := range []*tracing.Stage{m.propose, m.replicate, m.persist, m.apply, m.backend, m.watch, m.expire} {
		list = append(list, s.Meter())
	}
	return list
}

// build makes the stages and their workers, in this order:
//
//  1. Before it, openStorage: the fence, the backend and the WAL.
//  2. buildStorage: apply, replicate and persist, then leadership and snapshots.
//  3. propose, watch and expire, then the lease workers, the monitors and the restore guard.
//  4. buildSafeguards: admission, with the space and quota guards, and the recovery workers.
//  5. The archive, and last the network.
//
// A part is given the earlier ones directly. It reaches a later one through m, in an adapter or a closure, which its
// constructor must not call.
//
// Two callers build less, and the closures that they run must allow for the missing parts. A Stepped member has steps
// 1, 2 and 4, and the network. forceNewCluster has step 1 and apply.
func (m *Member) build() error {
	m.comparesHistory = m.wantsComparison()
	err := m.buildStorage(clientEdges{
		apply: applyOut{m}, replicate: replicatePropose{m},
		prevWanted: func() bool { return m.watch.WantsPrev() }, // watch and propose exist before the first entry
		awaited:    func(id uint64) bool { return m.propose.Awaited(id) },
		marked:     func(token uint64, acquire func() *apply.View) { m.scrubber.Marked(token, acquire) },
		applied:    m.archiveFeed(),
	})
	if err != nil {
		return err
	}
	view := m.apply.View()
	defer view.Release()
	m.propose = propose.New(m.proposeConfig())
	m.buildReaders(view, nil)
	m.buildLeases()
	m.buildMonitors()
	m.restoreGuard = newRestoreGuard(m)
	m.buildSafeguards(m.propose)
	m.buildArchive()
	return m.net.make(m)
}

func (m *Member) proposeConfig() propose.Config {
	box := m.cfg.Mailboxes
	return propose.Config{
		MemberID: m.boot.MemberID, StartMillis: m.started.UnixMilli(), ElectionTimeout: m.cfg.Election,
		RequestBytesMax: int(m.cfg.RequestBytesMax), PriorityGapMax: m.cfg.priorityGap(),
		UncommittedBytes: m.cfg.UncommittedBytes, ClientMessages: box.Propose, SystemMessages: box.System,
		Shares:    m.cfg.Shares,
		Replicate: m.replicate, Progress: progress{m}, Links: &m.net, Finisher: m.cfg.Tracer, Meter: m.meters.propose,
		Metrics: proposeMetrics(m.cfg.Metrics), Logger: m.log.Named("propose"), Proposing: m.witness.Proposing,
	}
}

// clientEdges connect apply and replicate to the stages that serve clients. The functions are optional.
type clientEdges struct {
	apply      apply.Out
	replicate  replicate.Propose
	prevWanted func() bool
	awaited    func(id uint64) bool
	marked     func(token uint64, acquire func() *apply.View)
	applied    func(e *raftpb.Entry, revision int64, last bool)
}

// buildStorage reconciles the log with the database and builds apply, replicate and persist.
func (m *Member) buildStorage(edges clientEdges) error {
	box := m.cfg.Mailboxes
	m.applyIn = newCredited(mailbox.New[apply.Message](mailbox.Config{Name: "apply", Capacity: box.Apply}), box.Apply)
	m.persistIn = newCredited(mailbox.NewSized(mailbox.Config{Name: "persist", Capacity: box.Persist + 1}, persist.SizeOf),
		box.Persist+1)
	m.rereading = mailbox.New[persist.Reread](mailbox.Config{Name: "reader", Capacity: 1})
	if err := m.buildApply(edges); err != nil {
		return err
	}
	view := m.apply.View()
	defer view.Release()
	if view.Members.Removed(m.boot.MemberID) {
		return leadership.ErrRemoved
	}
	if err := m.boot.Reconcile(view.Members); err != nil {
		return err
	}
	m.stored.raise(view.Index)
	m.backend.Follow(m.stored)
	if err := m.buildReplicate(view, edges.replicate); err != nil {
		return err
	}
	m.persist = persist.New(persist.Config{
		In: m.persistIn.Receiver(), Back: m.rereading.Receiver(), Out: persistOut{m}, WAL: m.boot.WAL, Snap: m.boot.Snap, Log: m.log.Named("persist"),
		MaxWALs: m.cfg.WALsMax, MaxSnapshots: m.cfg.SnapshotsMax, Meter: m.meters.persist, Metrics: persistMetrics(m.cfg.Metrics),
		Pacer: m.pacing.Pacer, FirstKept: m.replicate.FirstKept,
	})
	m.buildRaftWorkers()
	return nil
}

func (m *Member) buildApply(edges clientEdges) (err error) {
	m.apply, err = apply.New(apply.Config{
		Log: m.applyIn.Receiver(), Out: edges.apply, Logger: m.log.Named("apply"), Meter: m.meters.apply,
		Metrics: applyMetrics(m.cfg.Metrics), Backend: m.backend, SnapshotFile: m.boot.Snap.DBPath,
		LocalID: m.boot.MemberID, ServerVersion: m.cfg.Version,
		Store: mvcc.Config{
			ValueCacheBytes: m.cfg.ValueCacheBytes, Metrics: storeMetrics(m.cfg.Metrics),
			PrevWanted: edges.prevWanted, ResponseBytesMax: m.cfg.ResponseBytesMax,
			CompactionsReadAll: m.cfg.CompactHashCheck > 0, Changed: m.guard,
		},
		Tokens: m.tokens,
		LeaderTerm: func() uint64 {
			if m.replicate == nil { // it is built after apply, and not at all for a forced start's replay
				return 0
			}
			return m.replicate.LeaderTerm()
		},
		Removed: m.removed.Notify, Membership: m.net.know, Image: snapshots.Data,
		CheckpointIndex: m.boot.Index, CheckpointEntries: m.cfg.SnapshotCount, CheckpointBytes: m.cfg.SnapshotBytes,
		LearnersMax: m.cfg.LearnersMax, LeaseTTLMin: m.cfg.leaseTTLMin(),
		Defragments:     m.cfg.Defragments(),
		WarningDuration: m.cfg.WarningDuration, CompactionRecordsMax: m.cfg.CompactionRecordsMax,
		CompactionPause: m.cfg.CompactionPause, Requests: m.meters.requests, Pacer: m.pacing.Pacer,
		UnreadViews: m.cfg.UnreadViews, BcryptCost: m.cfg.BcryptCost, Marked: edges.marked,
		Awaited: edges.awaited, Revisions: m.meters.trails.Revisions, CheckpointWanted: m.logSpace.CheckpointWanted,
		CheckpointsConfirmed: true, Applied: edges.applied, Stopping: m.stopping, Now: m.cfg.Clock,
		Executed: m.witness.Executed,
	})
	return err
}

func (m *Member) buildReplicate(view *apply.View, out replicate.Propose) (err error) {
	box := m.cfg.Mailboxes
	m.changes = &reconfig.Checker{
		Strict: m.cfg.StrictReconfig, Members: func() *members.Table { return m.apply.Tables().Members },
		ActiveSince: m.net.ActiveSince, Fenced: m.PeerFenced, LowOnSpace: m.lowOnSpace,
		Behind:  m.behind,
		Checks:  func(id uint64) bool { return m.net.Sluice(id) && m.peerChecksChanges(id) },
		SameURL: address.SameURL, LearnerLimit: m.checkLearnerLimit, Log: m.log,
		Promoted: m.cfg.Metrics.LearnerPromoteSuccesses, NotPromoted: m.cfg.Metrics.LearnerPromoteFailures,
	}
	m.replicate, err = replicate.New(replicate.Config{
		Settings: replicate.Settings{
			ID: m.boot.MemberID, PreVote: m.cfg.PreVote, ElectionTicks: m.cfg.electionTicks(),
			CatchUpEntries: m.cfg.CatchUpEntries, LogBytesMax: m.cfg.LogBytes, PersistCredits: box.Persist, ApplyCredits: box.Apply,
			BacklogBytes:        m.cfg.UncommittedBytes,
			UnsyncedBytesMax:    m.cfg.UnsyncedBytes,
			AppendBytesMax:      m.cfg.PeerBytes,
			ApplyBytesMax:       m.cfg.ApplyBytes,
			ApplyingBytesMax:    m.cfg.ApplyingBytes,
			QuotaBytes:          m.cfg.QuotaBytes,
			UncommittedBytesMax: m.cfg.backstop(),
		},
		Boot: replicate.Boot{
			HardState: m.boot.HardState.Raft(), ConfState: view.Members.ConfState(),
			Index: m.boot.Index, Term: m.boot.Term, Entries: m.boot.Entries,
		},
		Tick: m.cfg.Heartbeat, Logger: m.log.Named("raft"), Meter: m.meters.replicate,
		IntakeMessages: box.Replicate, PeerMessages: box.Replicate, PeerBytesMax: m.cfg.PeerBytes,
		Persist: replicatePersist{m}, Reader: replicateReader{m}, Apply: replicateApply{m}, Peers: &m.net, Propose: out,
		Failover: m, Check: m.changes.Check, Stored: m.stored.raise, HonoursTerms: m.net.honoursTerms,
		Retention: m.logRetention, Metrics: replicateMetrics(m.cfg.Metrics),
		Trails: replicate.Trails{
			Commit: m.meters.trails.Commit, Ack: m.meters.trails.Ack, Round: m.meters.trails.Round,
			Heartbeat: m.meters.trails.Heartbeat, Append: m.meters.trails.Append, Entries: m.meters.trails.Entries,
			HeldBack: m.meters.trails.HeldBack, Leader: m.meters.trails.Leader,
		},
		Noticed: m.cfg.Tracer, Clock: m.meters.clock,
	})
	return err
}

// buildReaders makes the stages that serve watches and leases. A simulator passes adjust.
func (m *Member) buildReaders(view *apply.View, adjust func(*watch.Config)) {
	box := m.cfg.Mailboxes
	m.watchIn = mailbox.NewSized[watch.Inbound](mailbox.Config{Name: "watch", Capacity: box.Watch, BytesMax: 64 << 20}, watch.InboundBytes)
	m.expireIn = mailbox.New[expire.Inbound](mailbox.Config{Name: "expire", Capacity: box.Expire})
	m.revoking = mailbox.New[leases.Revocation](mailbox.Config{Name: "revoker", Capacity: box.Expire})

	cfg := watch.Config{
		In: m.watchIn.Receiver(), Self: m.watchIn.Sender(mailbox.Wait), Views: history{m},
		Revision: view.KV.Revision(), CompactRevision: view.KV.CompactRevision(),
		ProgressInterval: m.cfg.ProgressInterval, Jitter: rand.Float64, RequestBytesMax: m.cfg.RequestBytesMax,
		WindowBytes: m.cfg.WindowBytes, Now: time.Now, Metrics: watchMetrics(m.cfg.Metrics), Meter: m.meters.watch,
		Sent: m.meters.trails.Sent, Requests: m.meters.requests, ResponseBytesMax: m.cfg.ResponseBytesMax,
	}
	if adjust != nil {
		adjust(&cfg)
	}
	m.watch = watch.New(cfg)
	m.expire = expire.New(expire.Config{
		In: m.expireIn.Receiver(), Self: m.expireIn.Sender(mailbox.Wait), Out: expireOut{m}, Standing: standing{m},
		ElectionTimeout: m.cfg.Election, RequestTimeout: m.cfg.requestTimeout(), RevokeRate: m.cfg.RevokesPerSecond,
		Checkpoint: m.cfg.LeaseCheckpoint, Metrics: expireMetrics(m.cfg.Metrics), Meter: m.meters.expire,
		DefaultCheckpoints: !m.cfg.NoLeaseCheckpoints, Mixed: m.net.etcdVotes,
		Trail: m.meters.trails.Expire, Leases: m.meters.trails.Leases, Now: m.meters.clock,
	})
}

// Start runs the stages from the far end. ctx is the member's life: its end is the hard stop, Stop is the
// orderly one.
func (m *Member) Start(ctx context.Context) {
	m.loops = runtime.NewSupervisor(ctx, m.backend)
	clear(m.boot.Entries) // Raft's log has its own references, which it drops as it is cut
	loops := append(stageLoops(), workerLoops()...)
	if m.net.outer != nil {
		loops = append(loops, networkLoops()...)
	}
	for _, l := range loops {
		l.start(m)
	}
	go m.failed()
	for _, tell := range m.early {
		tell(m.loops.Context())
	}
	m.early = nil
}

// failed begins the stop when a stage has failed or ctx has ended.
func (m *Member) failed() {
	select {
	case <-m.loops.Context().Done():
		m.beginStop()
		m.propose.Abandon()
	case <-m.stopping:
	}
}

// Stop ends the member in order: leadership is handed over, what was proposed is applied and made durable. It returns when everything
// has ended, with the error of the stage that failed if one did. ctx bounds the orderly part; when it ends,
// the rest is cut off, which loses nothing that was acknowledged. A stage that even then does not end,
// because the disk does not return from a call, is left behind and named in the error: nothing can be done
// about it but to end the process. A second call waits for the first and returns the same.
func (m *Member) Stop(ctx context.Context) error {
	m.ending.Do(func() {
		if m.loops != nil {
			m.leadership.HandOver(ctx)
		}
		m.beginStop()
		m.outcome = m.repairAfter(m.end(ctx))
	})
	return m.outcome
}

// cutPatience is how long loops may take to end once their context has.
const cutPatience = 5 * time.Second

func (m *Member) end(ctx context.Context) error {
	if m.loops == nil {
		m.Abandon()
		return nil
	}
	err := m.drain(ctx)
	keep := "backend" // it ends with its Close
	if err != nil || m.loops.Err() != nil {
		m.loops.Cancel(errors.New("the member is stopped"))
		keep = ""
	}
	m.propose.Abandon()
	stuck := m.loops.Settle(m.patience, keep)
	if !slices.ContainsFunc(stuck, holdsDatabase) {
		m.apply.Close()
		if closed := m.backend.Close(); err == nil && closed != nil && m.loops.Err() == nil {
			err = closed
		}
	}
	if len(stuck) == 0 {
		m.loops.Wait()
		if m.cfg.AwaitReaders {
			var timeout <-chan time.Time
			if m.loops.Err() != nil { // a loop that failed may never release its view
				timeout = time.After(m.patience)
			}
			select {
			case <-m.backend.Released():
			case <-timeout:
			}
		}
	} else {
		err = &runtime.StageError{Stage: stuck[0], Err: fmt.Errorf("%w: %s", ErrStuck, strings.Join(stuck, ", "))}
	}
	if failure := m.loops.Err(); failure != nil {
		return failure
	}
	m.loops.Cancel(nil)
	return err
}

// holdsDatabase says whether a loop that does not end may still read the database, so that it cannot be closed.
func holdsDatabase(loop string) bool {
	return loop == "apply" || loop == "backend" || loop == "network" || loop == "scrub-reader"
}

// ErrStuck is the end of a member whose disk does not return from a call.
var ErrStuck = errors.New("shutdown timed out waiting for disk I/O")

// drain closes mailbox after mailbox in the order of the data, and waits for each stage to end.
func (m *Member) drain(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stop := context.AfterFunc(m.loops.Context(), cancel) // a failed stage will not drain
	defer stop()
	for _, step := range []struct {
		close func()
		loop  string
	}{
		{m.revoking.Close, "revoker"},
		{m.propose.Close, "propose"},
		{m.replicate.Close, "replicate"},
		{m.rereading.Close, "persist-reader"},
		{m.applyIn.Close, "apply"},
		{m.persistIn.Close, "persist"},
		{m.net.close, "network"},
		{m.expireIn.Close, "expire"},
		{m.watchIn.Close, "watch"},
		{m.closeArchive, "archive"},
	} {
		step.close()
		if err := m.loops.Await(ctx, step.loop); err != nil {
			return err
		}
	}
	if m.loops.Context().Err() != nil { // a member that has failed writes nothing more
		return nil
	}
	if err := m.backend.PrepareRestart(ctx); err != nil {
		return &runtime.StageError{Stage: "backend", Err: fmt.Errorf("drain: %w", err)}
	}
	return nil
}

// Abandon gives up a member that was never started.
func (m *Member) Abandon() {
	m.beginStop()
	m.propose.Abandon()
	m.net.close()
	m.apply.Close()
	m.boot.Abandon()
}

// Ready is closed once the member has made itself known in its cluster and serves requests.
func (m *Member) Ready() <-chan struct{} { return m.ready }

// Done is closed when the member begins to stop, for whatever reason.
func (m *Member) Done() <-chan struct{} { return m.stopping }

// Err is the failure of a stage, nil while there is none.
func (m *Member) Err() error {
	if m.loops == nil {
		return nil
	}
	return m.loops.Err()
}

// mailboxes are all inboxes and the queues towards the other members there are now, for meters.
func (m *Member) mailboxes() []mailbox.Metered {
	boxes := []mailbox.Metered{m.persistIn, m.rereading, m.applyIn, m.watchIn, m.expireIn, m.revoking}
	boxes = append(boxes, m.backend.Mailboxes()...)
	boxes = append(boxes, m.apply.Mailboxes()...)
	boxes = append(boxes, m.propose.Mailboxes()...)
	boxes = append(boxes, m.replicate.Mailboxes()...)
	if m.archive != nil {
		boxes = append(boxes, m.archive.Mailbox())
	}
	return append(boxes, m.net.mailboxes()...)
}
