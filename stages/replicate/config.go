package replicate

import (
	"time"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
	"go.uber.org/zap"

	"sluice/internal/meter"
	"sluice/tracing"
)

// Boot is what raft starts from. The log begins behind the snapshot at (Index, Term), both 0 for none.
type Boot struct {
	HardState *raftpb.HardState // nil in a new member
	ConfState *raftpb.ConfState // of the members table; nil when Peers are given
	Index     uint64
	Term      uint64
	Entries   []*raftpb.Entry // from Index+1 on; kept, not copied
	Peers     []raft.Peer     // the members of a new cluster; only with an empty log
}

// Settings of raft and of the limits. Zero fields of the second group get the value in parentheses.
type Settings struct {
	ID      uint64 // of this member
	PreVote bool

	ElectionTicks       int    // (10) election timeout ÷ heartbeat interval
	CatchUpEntries      uint64 // (5000) applied entries that stay in the log, --snapshot-catchup-entries
	LogBytesMax         int64  // (64 MiB) of entries in memory, as far as they are applied, --raft-log-bytes
	AppendBytesMax      int64  // (64 MiB) waiting for the disk, above which a follower drops MsgApp
	ApplyBytesMax       int64  // (no limit) committed but not applied, above which it does so too
	QuotaBytes          int64  // (none) of the database; see applyingBytes
	ApplyingBytesMax    int64  // (AppendBytesMax) committed but not applied; see applyingBytes and paces
	UnsyncedBytesMax    int64  // (none) applied before this member has synced them, --raft-unsynced-bytes
	BacklogBytes        int64  // (64 MiB) --raft-uncommitted-bytes: from there on propose waits for apply
	UncommittedBytesMax uint64 // (256 MiB) raft's own backstop above propose's --raft-uncommitted-bytes
	PersistCredits      int    // (2) Appends handed over and not acknowledged
	ApplyCredits        int    // (2) Batches and Installs handed over and not acknowledged

	Retention Retention // Config.Retention replaces it at each tick
}

// catchUpEntriesDefault is also the lowest CatchUpEntries with which the WAL keeps more for a member that lags.
const catchUpEntriesDefault = 5000

const (
	heartbeatTicks      = 1
	messageBytesMax     = 1 << 20   // of one MsgApp
	inflightMessages    = 1 << 16   // MsgApps that one follower has not acknowledged; it serves from them in a stall
	inflightMessagesMin = 512       // that limit in etcd and older releases
	inflightBytesMax    = 64 << 20  // of those MsgApps
	applyingBytesMax    = 16 << 20  // handed to apply and not acknowledged
	cutEvery            = 100       // applied entries between two cuts of the log
	singleBytesMax      = 256 << 10 // of the log in memory in a cluster of one member
	freshTicks          = 3         // a last tick of this age still proves that the process was not frozen
	lateHeartbeatTicks  = 2         // intervals after which a leader's heartbeat counts as late
)

func (s Settings) withDefaults() Settings {
	orInt := func(p *int, v int) {
		if *p == 0 {
			*p = v
		}
	}
	orInt64 := func(p *int64, v int64) {
		if *p == 0 {
			*p = v
		}
	}
	orInt(&s.ElectionTicks, 10)
	orInt(&s.PersistCredits, 2)
	orInt(&s.ApplyCredits, 2)
	orInt64(&s.LogBytesMax, 64<<20)
	orInt64(&s.Retention.SnapshotBytes, 64<<20)
	orInt64(&s.AppendBytesMax, 64<<20)
	orInt64(&s.ApplyingBytesMax, s.AppendBytesMax)
	orInt64(&s.BacklogBytes, 64<<20)
	if s.CatchUpEntries == 0 {
		s.CatchUpEntries = catchUpEntriesDefault
	}
	if s.UncommittedBytesMax == 0 {
		s.UncommittedBytesMax = 256 << 20
	}
	return s
}

// inflightBytes limits the unacknowledged appends to one follower. It assumes that the follower has this member's
// AppendBytesMax: what exceeds that would be dropped, and sent again only after a heartbeat.
func (s Settings) inflightBytes() uint64 {
	return uint64(max(min(s.AppendBytesMax, inflightBytesMax), messageBytesMax))
}

// applyingBytes limits the entries that apply has not acknowledged. Apply copies each of them several times, so a
// memory limit that lowers ApplyingBytesMax lowers this too. So does a small quota, because apply can wait for a
// compaction only between two batches.
func (s Settings) applyingBytes() uint64 {
	bytes := max(min(s.ApplyingBytesMax, applyingBytesMax), messageBytesMax)
	if s.QuotaBytes > 0 {
		bytes = min(bytes, max(s.QuotaBytes/32, missedBatchBytes))
	}
	return uint64(bytes)
}

// Metrics of the stage; missing ones are discarded.
type Metrics struct {
	HasLeader     tracing.Gauge   // etcd_server_has_leader
	IsLeader      tracing.Gauge   // etcd_server_is_leader
	LeaderChanges tracing.Counter // etcd_server_leader_changes_seen_total
	LeaderLosses  tracing.Counter // sluice_leader_losses_total
	Committed     tracing.Gauge   // etcd_server_proposals_committed_total
	HeartbeatLate tracing.Counter // etcd_server_heartbeat_send_failures_total
	LogEntries    tracing.Gauge   // sluice_raft_log_entries
	LogBytes      tracing.Gauge   // sluice_raft_log_bytes: in memory
	PastBytes     tracing.Gauge   // sluice_raft_log_past_bytes: kept in segments for followers
	RereadBytes   tracing.Counter // sluice_raft_log_reread_bytes_total: read back from segments
	Backlog       tracing.Gauge   // sluice_raft_backlog_bytes: appended, not applied
	Unsynced      tracing.Gauge   // sluice_raft_unsynced_bytes: applied, not synced here
	MsgAppDropped tracing.Counter // sluice_raft_append_dropped_total: MsgApp dropped for the disk's or apply's backlog
	// On the leader, of each batch of entries: how long it waited for others once it was durable here, and the whole
	// time from its append until it was known to be committed.
	Quorum tracing.Observer // sluice_raft_quorum_seconds
	Commit tracing.Observer // sluice_raft_commit_seconds
	// Acked gives, on the leader, the meter of a follower's acknowledgements: how long the newest entry that one is
	// about had been in the leader's log. It is asked once for each follower. nil measures nothing.
	Acked func(id uint64) tracing.Observer // sluice_peer_ack_seconds
}

func (m Metrics) withDefaults() Metrics {
	meter.Default[tracing.Gauge](tracing.Nop,
		&m.HasLeader, &m.IsLeader, &m.Committed, &m.LogEntries, &m.LogBytes, &m.PastBytes, &m.Backlog, &m.Unsynced)
	meter.Default[tracing.Counter](tracing.Nop,
		&m.LeaderChanges, &m.LeaderLosses, &m.HeartbeatLate, &m.MsgAppDropped, &m.RereadBytes)
	meter.Default[tracing.Observer](tracing.Nop, &m.Quorum, &m.Commit)
	if m.Acked == nil {
		m.Acked = func(uint64) tracing.Observer { return tracing.Nop }
	}
	return m
}

// Config of the stage.
type Config struct {
	Settings
	Boot   Boot
	Tick   time.Duration // heartbeat interval; runtime calls Tick this often
	Clock  func() int64  // monotonic nanoseconds; nil is tracing.Clock
	Logger *zap.Logger   // named "raft", as etcd's lines are; nil logs nothing
	Meter  *tracing.Stage

	IntakeMessages int   // capacity of the intake, at least 1
	IntakeBytesMax int64 // (8 MiB) bytes of entries waiting in it
	PeerMessages   int   // capacity of the peers' inbox, at least 1
	PeerBytesMax   int64 // (64 MiB) bytes of messages waiting in it

	Persist Persist
	Reader  Reader
	Apply   Apply
	Peers   Peers
	Propose Propose
	// Failover is nil where nobody is told: the election timeout does it.
	Failover Failover
	Metrics  Metrics
	Trails   Trails
	// Noticed is nil where nobody wants to know of other members' sampled requests.
	Noticed Noticed
	// Stored, if set, is called with Stage.Stored in every turn, before the turn's entries go to apply. It must not
	// block. With UnsyncedBytesMax, nothing that apply has done beyond that index may reach the disk.
	Stored func(index uint64)
	// Retention, if set, is called at the start and at each tick. It must not block.
	Retention func() Retention
	// HonoursTerms reports whether Peers can send the member a MsgProp with a term. Peers must return such a message as
	// unsent rather than give it to a process that ignores the term. It must not block. With nil, nothing is Lost.
	HonoursTerms func(id uint64) bool
	// Check decides on each membership change, on every member that it passes through. An error refuses the change and
	// becomes its result. After wait, Check is called again in every turn. It must not block. nil accepts every change.
	Check func(Change) (wait bool, err error)
}

// Noticed is told, without waiting, that an entry with the trace context of a sampled request has come into this
// member's log. Requests that this member has made itself are not told of.
type Noticed interface {
	Noticed(c tracing.Context, term, index uint64)
}
