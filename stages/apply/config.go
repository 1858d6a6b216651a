package apply

import (
	"math"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/raft/v3/raftpb"
	"go.uber.org/zap"

	"sluice/internal/meter"
	"sluice/internal/pacer"
	"sluice/mailbox"
	"sluice/stages/apply/auth"
	"sluice/stages/apply/backend"
	"sluice/stages/apply/members"
	"sluice/stages/apply/mvcc"
	"sluice/stages/courtesy"
	"sluice/stages/wire"
	"sluice/tracing"
)

// Clock is the time as apply's shell sees it. No decision about an entry depends on it.
type Clock interface {
	Now() time.Time
	// After yields the time once d has passed.
	After(d time.Duration) <-chan time.Time
}

// Config is what a Stage is built with.
type Config struct {
	Log     mailbox.Receiver[Message] // from replicate
	Out     Out
	Clock   Clock        // nil: the real one
	Now     func() int64 // monotonic nanoseconds, for the stamps of batches; nil is tracing.Clock
	Logger  *zap.Logger
	Meter   *tracing.Stage
	Metrics Metrics
	// Revisions receives the revision of each sampled entry that changes the store. It may be nil.
	Revisions *tracing.Revisions

	// Backend is open, and its Run runs from Run's start until after the stage has ended.
	Backend *backend.Backend
	// SnapshotFile names the database of the received snapshot with this index: whole, durable, on Backend's
	// file system, and given up to it.
	SnapshotFile func(index uint64) string

	LocalID       uint64
	ServerVersion members.Version // of this binary
	Store         mvcc.Config
	Tokens        auth.Tokens
	// LeaderTerm returns the term in which this member leads now, 0 while it does not. Replicate publishes
	// it before the first entry of that term can be committed.
	LeaderTerm func() uint64
	// Stopping is closed when the member begins to stop. It may be nil.
	Stopping <-chan struct{}
	// Awaited reports whether a client of this member waits for the result of a request. If not, the response of
	// a transaction or delete is not built. Nil means always.
	Awaited func(id uint64) bool
	// Removed is called when an entry has removed this member from the cluster; at most once.
	Removed func()
	// Membership is called with the members as New finds them, and with each table that replaces them, once it
	// is published and before anybody hears of the entry that changed it. It must not wait.
	Membership func(*members.Table)
	// Marked is called after each entry made by Mark, and must not wait. During the call, acquire returns the view
	// at exactly that entry, which the caller must release. Marked may be nil.
	Marked func(token uint64, acquire func() *View)
	// Applied is called with each entry and the revision after it, before the result is sent. last says that the entry
	// ends a batch. It must not wait, and may be nil.
	Applied func(e *raftpb.Entry, revision int64, last bool)
	// Executed is called with each request other than a put, its changes of keys and its error, before the result is
	// sent. It must not wait, nor change or keep its arguments. It may be nil.
	Executed func(r *wire.Request, changes []wire.Event, err error)
	// Image makes the v2 JSON that goes into disk snapshots.
	Image func(*members.Table) []byte

	// CheckpointIndex is the index of the newest disk snapshot, CheckpointEntries the --snapshot-count: more
	// entries than this above the last disk snapshot, and the next is asked for.
	CheckpointIndex, CheckpointEntries uint64
	// CheckpointBytes of entries also trigger a disk snapshot, which bounds the log that a restart reads. 0: no limit.
	CheckpointBytes int64
	// CheckpointWanted reports whether a disk snapshot should be taken early, to release log segments. It may be nil.
	CheckpointWanted func() bool
	// CheckpointsConfirmed promises a call of Stage.CheckpointSaved for each disk snapshot. Without it, a snapshot counts
	// as durable once it is requested.
	CheckpointsConfirmed bool

	LearnersMax     int           // --max-learners, inclusive
	BcryptCost      int           // --bcrypt-cost, for entries with a plaintext password; 0: 10
	LeaseTTLMin     int64         // seconds; no lease is granted a shorter one
	Defragments     bool          // the member does so by itself; see CountedSize
	WarningDuration time.Duration // an entry that took longer is logged; 0: 100 ms

	Requests             *courtesy.Requests // that compactions give way to; nil for none
	Pacer                *pacer.Pacer       // of compactions; nil for full speed
	CompactionRecordsMax int                // scanned per batch of deletes, --compaction-batch-limit; 0: 1000
	CompactionPause      time.Duration      // between two batches, --compaction-sleep-interval; 0: 10 ms
	WorkCapacity         int                // of the work mailbox; 0: 8
	UnreadViews          int                // how many views in a row nobody reads before one is reclaimed; 0: 64
}

// Metrics are apply's meters. Missing ones are discarded.
type Metrics struct {
	// Duration takes applied requests: etcd_server_apply_duration_seconds{op, success}.
	Duration func(op string, success bool, seconds float64)
	// Alarm takes every alarm that is raised or lowered: etcd_debugging_server_alarms{server_id, alarm_type}.
	Alarm func(member uint64, typ pb.AlarmType, raised bool)

	Applied         tracing.Gauge    // etcd_server_proposals_applied_total, an index
	SlowApplies     tracing.Counter  // etcd_server_slow_apply_total
	Learner         tracing.Gauge    // etcd_server_is_learner
	Installing      tracing.Gauge    // etcd_server_snapshot_apply_in_progress_total
	LeasesGranted   tracing.Counter  // etcd_debugging_lease_granted_total
	LeasesRevoked   tracing.Counter  // etcd_debugging_lease_revoked_total
	LeaseTTL        tracing.Observer // etcd_debugging_lease_ttl_total, seconds
	CompactionLast  tracing.Gauge    // etcd_debugging_mvcc_db_compaction_last, Unix seconds
	CompactionPause tracing.Observer // etcd_debugging_mvcc_db_compaction_pause_duration_milliseconds
	CompactionTotal tracing.Observer // etcd_debugging_mvcc_db_compaction_total_duration_milliseconds
	IndexPause      tracing.Observer // etcd_debugging_mvcc_index_compaction_pause_duration_milliseconds
}

func (c Config) withDefaults() Config {
	if c.Clock == nil {
		c.Clock = realClock{}
	}
	if c.Now == nil {
		c.Now = tracing.Clock
	}
	if c.Logger == nil {
		c.Logger = zap.NewNop()
	}
	if c.LeaderTerm == nil {
		c.LeaderTerm = func() uint64 { return 0 }
	}
	if c.Removed == nil {
		c.Removed = func() {}
	}
	if c.Membership == nil {
		c.Membership = func(*members.Table) {}
	}
	if c.Image == nil {
		c.Image = func(*members.Table) []byte { return nil }
	}
	if c.WarningDuration == 0 {
		c.WarningDuration = 100 * time.Millisecond
	}
	if c.CompactionRecordsMax == 0 {
		c.CompactionRecordsMax = 1000
	} else if c.CompactionRecordsMax < 0 {
		c.CompactionRecordsMax = math.MaxInt // no pauses
	}
	if c.CompactionPause == 0 {
		c.CompactionPause = 10 * time.Millisecond
	}
	if c.WorkCapacity == 0 {
		c.WorkCapacity = 8
	}
	if c.UnreadViews == 0 { // while there are readers, none of them is to wait for a batch
		c.UnreadViews = 64
	}
	if c.Tokens == nil {
		c.Tokens = auth.NewSimpleTokens(5*time.Minute, c.Clock.Now)
	}
	c.Metrics = c.Metrics.withDefaults()
	return c
}

func (m Metrics) withDefaults() Metrics {
	if m.Duration == nil {
		m.Duration = func(string, bool, float64) {}
	}
	if m.Alarm == nil {
		m.Alarm = func(uint64, pb.AlarmType, bool) {}
	}
	meter.Default[tracing.Gauge](tracing.Nop, &m.Applied, &m.Learner, &m.Installing, &m.CompactionLast)
	meter.Default[tracing.Counter](tracing.Nop, &m.SlowApplies, &m.LeasesGranted, &m.LeasesRevoked)
	meter.Default[tracing.Observer](tracing.Nop, &m.LeaseTTL, &m.CompactionPause, &m.CompactionTotal, &m.IndexPause)
	return m
}

type realClock struct{}

func (realClock) Now() time.Time                         { return time.Now() }
func (realClock) After(d time.Duration) <-chan time.Time { return time.After(d) }
