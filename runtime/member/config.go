package member

import (
	"cmp"
	"context"
	"time"

	"go.uber.org/zap"

	"sluice/internal/clientapi"
	"sluice/internal/condition"
	"sluice/internal/event"
	"sluice/runtime/settings"
	"sluice/runtime/start/bootstrap"
	"sluice/runtime/start/join"
	"sluice/runtime/workers/leadership"
	"sluice/runtime/workers/system"
	"sluice/runtime/workers/worker"
	"sluice/stages/apply/auth"
	"sluice/stages/apply/members"
	"sluice/stages/persist/wal"
	"sluice/stages/propose"
	"sluice/tracing"
	"sluice/tracing/metrics"
	"sluice/tracing/tracer"
)

// Config is one member. The daemon fills it from its flags; zero values are not defaults unless said.
type Config struct {
	Name                string
	DataDir             string
	WALDir              string // empty: <data-dir>/member/wal
	AdvertiseClientURLs []string
	AdvertisePeerURLs   []string
	InitialCluster      string // name=url[,name=url ...]
	InitialClusterToken string
	NewCluster          bool // --initial-cluster-state=new
	StartEmpty          bool // NewCluster founds a cluster even if the archive or BackupDir holds a saved state
	ForceNewCluster     bool // make the member of the data directory the only one of its cluster

	// Auto, if set, lets a member without data decide whether to found or join a cluster, and New waits until it can.
	// NewCluster, LookUp and Founders must then be unset.
	Auto *join.Options
	// Audit is told of each membership change that the member makes by itself. It must not block, and may be nil.
	Audit func(action string, member uint64)
	// Prefixes, if set, builds a step of admission in front of next. It is called for each attempt to open the member.
	Prefixes func(m *Member, env worker.Env, next system.Proposer) Prefixes
	// Events gets the destructive acts that this member proposes. It may be nil.
	Events *event.Log

	// Neighbours asks the other members. nil: they do not answer.
	Neighbours Neighbours
	Resolver   bootstrap.Resolver // of the hosts in peer URLs; nil is bootstrap.SystemResolver

	Heartbeat      time.Duration
	Election       time.Duration
	PreVote        bool
	TickAdvance    bool // --initial-election-tick-advance
	SnapshotCount  uint64
	CatchUpEntries uint64
	// SlowLeaderHandover makes a leader hand over to a much faster voter.
	SlowLeaderHandover bool
	DiskStallMax       time.Duration // --disk-stall-max; with 0, a stalled leader may keep leading for up to a minute
	WALsMax            uint
	SnapshotsMax       uint
	LearnersMax        int
	StrictReconfig     bool // --strict-reconfig-check, for changes that do not come through a Sluice member's services
	BcryptCost         int
	UnsafeNoFsync      bool
	Mlock              bool // keep the database's pages in memory

	QuotaBytes      int64 // of the backend; negative: none
	FreelistType    string
	BatchInterval   time.Duration
	BatchDeferFew   bool // see backend.Config.DeferFew
	BatchLimit      int
	DefragBytes     int64 // bootstrap defragmentation threshold; 0: off
	RequestBytesMax int64

	// AwaitReaders makes Stop wait until every view is released, and with the last one the database's lock and mapping.
	AwaitReaders bool
	// OwnsProcess says that no other member runs in this process.
	OwnsProcess bool

	// GuardVolumes makes the member keep VolumeReserveBytes free on the volumes of its database and log. NOSPACE is
	// raised when too few voters have more than that. 0 selects a reserve that suits the volume.
	GuardVolumes       bool
	VolumeReserveBytes int64

	// CompactMode is that of package compactor, which runs if Options.CompactRetention is set without CompactNearQuota.
	CompactMode string

	CompactionRecordsMax int
	CompactionPause      time.Duration
	ProgressInterval     time.Duration
	WarningDuration      time.Duration
	UnreadViews          int           // how many in a row nobody reads before apply reclaims one; 0: 64
	DowngradeCheck       time.Duration // how often the leader looks whether a downgrade is finished; 0: never
	Tokens               auth.Tokens   // nil: simple ones, which live for TokenTTL after their last use
	TokenTTL             time.Duration

	// LearnerPromoteLag is how many entries a learner may lack at most for the leader to promote it by itself; 0:
	// it never does.
	LearnerPromoteLag uint64

	Options

	// Checks of this member's keys against the others': at the start of an initialised member, by the leader
	// every CorruptCheck (0: never), and by the leader of what was compacted, every CompactHashCheck (0: never).
	InitialCorruptCheck bool
	CorruptCheck        time.Duration
	CompactHashCheck    time.Duration

	LeaseCheckpoint        bool // feature gates of these names
	LeaseCheckpointPersist bool // no effect: checkpoints are always persisted
	PriorityRequest        bool
	// NoLeaseCheckpoints turns off the checkpoints that long leases get without LeaseCheckpoint.
	NoLeaseCheckpoints bool

	Settings         *settings.Registry // gets what can be changed while the member runs; nil is an own one
	Mailboxes        Mailboxes
	UncommittedBytes int64           // --raft-uncommitted-bytes
	UnsyncedBytes    int64           // --raft-unsynced-bytes; with 0, an entry is applied only once it is synced here
	LogBytes         int64           // of applied raft entries in memory; 0: the replicate stage's default
	ValueCacheBytes  int64           // 0: the store's default
	WindowBytes      int64           // of recent events; 0: the watch stage's default
	RevokesPerSecond int             // 0: the default in the settings table
	Shares           []propose.Share // of the client lane

	// Sizes that follow from a memory limit. 0 selects the default.
	BufferBytes      int64 // of each of the three buffers of changes that wait for the database
	PeerBytes        int64 // of entries from the leader that are queued, and of those that wait for the disk
	ApplyBytes       int64 // of committed entries that wait for apply; by default, there is no limit
	ApplyingBytes    int64 // of those that apply takes at once, and that a catch-up may queue; by default, PeerBytes
	ResponseBytesMax int64 // of the response of a transaction or delete; a write takes effect regardless
	SnapshotBytes    int64 // of applied entries that trigger a snapshot before SnapshotCount does

	Version members.Version // reported server version
	Logger  *zap.Logger
	Metrics *metrics.Metrics // nil discards
	Tracer  *tracer.Tracer   // is told of sampled requests and of what the member proposes itself; nil tells of nothing
	// TrailBytes is what is kept for it of each kind of stamp; 0: tracing's default.
	TrailBytes int
	Disk       wal.FS // of the log and the snapshot files; nil is the real one
	// Clock is the monotonic time of replicate, apply and expire; nil is tracing.Clock.
	Clock func() int64
	// CPU reads the CPU times that a handover compares; nil is leadership.ProcessCPU.
	CPU func() leadership.Usage

	Conditions *condition.Set // takes what an operator must hear about; nil discards

	// LookUp finds the initial cluster where InitialCluster does not tell it, and Founders those who found the
	// cluster together with this member; nil: all is in InitialCluster. Both are asked only without a log.
	LookUp   func(ctx context.Context) (initialCluster string, err error)
	Founders bootstrap.Founders

	// Network makes the connections to the other members, which begin with its Run; nil in a member that is
	// its whole cluster for ever. What it returns is closed if the member is abandoned.
	Network func(NetworkConfig) (Network, error)

	// RepairTransport is needed for AutoRepair to repair this member. Without it the member is only a donor.
	RepairTransport RepairTransport

	// For tests and simulations, which cannot write gigabytes; 0 is the ordinary size.
	MappingBytes int64 // of the database's first mapping
	SegmentBytes int64 // of a log segment
}

// Mailboxes are the capacities of the stages' mailboxes in messages; 0 means the default in the settings table.
type Mailboxes struct {
	Propose, System, Replicate, Persist, Apply, Watch, Expire, Backend int
}

func (m Mailboxes) withDefaults() Mailboxes {
	for name, capacity := range map[string]*int{
		"mailbox-propose": &m.Propose, "mailbox-system": &m.System, "mailbox-replicate": &m.Replicate,
		"mailbox-persist": &m.Persist, "mailbox-apply": &m.Apply, "mailbox-watch": &m.Watch,
		"mailbox-expire": &m.Expire, "mailbox-backend": &m.Backend,
	} {
		if *capacity <= 0 {
			*capacity = int(settings.MustLookup(name).DefaultNumber())
		}
	}
	return m
}

func (c *Config) layout() bootstrap.Config { return bootstrap.Layout(c.DataDir, c.WALDir) }

func (c *Config) memberDir() string { return c.layout().MemberDir }
func (c *Config) snapDir() string   { return c.layout().SnapDir }
func (c *Config) dbPath() string    { return c.layout().Backend.Path }
func (c *Config) walDir() string    { return c.layout().WAL.Dir }

func (c *Config) segmentBytes() int64 { return cmp.Or(c.SegmentBytes, wal.SegmentBytes) }

func (c *Config) electionTicks() int { return int(c.Election / c.Heartbeat) }

func (c *Config) requestTimeout() time.Duration { return clientapi.RequestTimeout(c.Election) }

// leaseTTLMin is the smallest TTL in seconds: one and a half election timeouts in whole ticks, rounded up.
func (c *Config) leaseTTLMin() int64 {
	shortest := time.Duration(3*c.electionTicks()/2) * c.Heartbeat
	return int64((shortest + time.Second - 1) / time.Second)
}

func (c *Config) tokens() auth.Tokens {
	if c.Tokens != nil {
		return c.Tokens
	}
	return auth.NewSimpleTokens(c.TokenTTL, time.Now)
}

// withDefaults fills in the optional fields.
func (c Config) withDefaults() Config {
	c.Mailboxes = c.Mailboxes.withDefaults()
	if c.RevokesPerSecond <= 0 {
		c.RevokesPerSecond = int(settings.MustLookup("revoke-rate").DefaultNumber())
	}
	c.Logger = cmp.Or(c.Logger, zap.NewNop())
	if c.Settings == nil {
		c.Settings = settings.New(settings.Config{})
	}
	c.Neighbours = cmp.Or[Neighbours](c.Neighbours, nobody{})
	c.Resolver = cmp.Or[bootstrap.Resolver](c.Resolver, bootstrap.SystemResolver{})
	if c.Audit == nil {
		c.Audit = func(string, uint64) {}
	}
	if c.Clock == nil {
		c.Clock = tracing.Clock
	}
	if c.CPU == nil {
		c.CPU = leadership.ProcessCPU()
	}
	if c.Metrics == nil {
		c.Metrics = metrics.New(false)
	}
	return c
}

// backstop is raft's own limit on uncommitted bytes. The limit in propose stays well below it.
func (c *Config) backstop() uint64 { return max(256<<20, 2*uint64(max(c.UncommittedBytes, 0))) }

// priorityGap is the apply backlog up to which lease revocations are admitted. 0 treats them like other requests.
func (c *Config) priorityGap() int64 {
	if c.PriorityRequest {
		return 10_000
	}
	return 0
}
