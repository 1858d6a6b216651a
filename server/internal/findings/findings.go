package findings

import (
	"cmp"
	"slices"
	"time"
)

// Level is the severity of a finding.
type Level string

// The levels.
const (
	Warn Level = "warn"
	Bad  Level = "bad"
)

// Kind identifies the subject of a finding, for scripts.
type Kind string

// The kinds.
const (
	NoLeader    Kind = "no-leader"
	Fenced      Kind = "fenced"
	Repairing   Kind = "repairing"
	Unreachable Kind = "unreachable"
	Alarmed     Kind = "alarm"
	Mismatch    Kind = "mismatch"
	Stalled     Kind = "stalled"
	NoTolerance Kind = "no-failure-tolerated"
	LowVolume   Kind = "volume"
	Quota       Kind = "quota"
	OldBackup   Kind = "backup"
	OldArchive  Kind = "archive"
	Ignored     Kind = "setting"
	FullMailbox Kind = "full-mailbox"
	Slow        Kind = "slow"

	PeerURL       Kind = "peer-url"
	Behind        Kind = "behind"
	FullPrefix    Kind = "prefix-quota"
	OldScrub      Kind = "scrub"
	Defrag        Kind = "defrag"
	Compacted     Kind = "early-compaction"
	BadCredential Kind = "credential"
	Differing     Kind = "settings-differ"
	Rejecting     Kind = "rejecting"
	SlowWatchers  Kind = "watchers"
	Telemetry     Kind = "telemetry"
)

// order ranks the findings of one level: causes come before their symptoms.
var order = []Kind{
	PeerURL, NoLeader, Fenced, Repairing, Unreachable, Alarmed, Mismatch, Stalled, NoTolerance, LowVolume, Behind, Quota,
	Compacted, FullPrefix, OldBackup, OldArchive, OldScrub, Defrag, BadCredential, Ignored, Differing, Rejecting,
	SlowWatchers, Telemetry, FullMailbox, Slow,
}

// Finding is one thing that needs attention. Its texts contain member names as they are, so whoever shows them must
// escape them.
type Finding struct {
	Level    Level    `json:"level"`
	Kind     Kind     `json:"kind"`
	Text     string   `json:"text"`
	Commands []string `json:"commands,omitempty"` // for a POSIX shell, in order
	Runbook  string   `json:"runbook,omitempty"`  // a section of the manual

	delay time.Duration // ranks findings of one kind, the longest first
}

// The sections of the manual that findings refer to.
const (
	runbooks            = "docs/runbooks.md#"
	runbookQuorum       = runbooks + "lost-quorum"
	runbookFenced       = runbooks + "a-member-is-fenced"
	runbookRepair       = runbooks + "a-repair-is-stuck"
	runbookReplace      = runbooks + "replace-a-member"
	runbookRedundancy   = runbooks + "no-failure-tolerated"
	runbookMismatch     = runbooks + "a-mismatch-without-a-majority"
	runbookVolume       = runbooks + "a-volume-is-nearly-full"
	runbookNoSpace      = runbooks + "nospace"
	runbookCompacted    = runbooks + "history-is-compacted-early"
	runbookBackups      = runbooks + "backups-are-failing"
	runbookNoLeader     = runbooks + "there-is-no-leader"
	runbookDown         = runbooks + "a-member-is-down"
	runbookAlarm        = runbooks + "an-unknown-alarm"
	runbookArchive      = runbooks + "the-archive-is-behind"
	runbookArchiveFault = runbooks + "the-archive-needs-attention"
	runbookIgnored      = runbooks + "a-setting-is-ignored"
	runbookSlow         = runbooks + "requests-are-slow"
	runbookDisk         = runbooks + "a-disk-is-slow"
	runbookFollowers    = runbooks + "the-leader-waits-for-its-followers"
	runbookPeerURL      = runbooks + "a-peer-url-matches-no-listener"
	runbookBehind       = runbooks + "a-member-is-behind"
	runbookPrefixQuota  = runbooks + "a-prefix-quota-is-full"
	runbookScrubs       = runbooks + "scrubs-are-overdue"
	runbookCredential   = runbooks + "a-certificate-expires-or-does-not-load"
	runbookDiffering    = runbooks + "settings-differ-between-members"
	runbookRejected     = runbooks + "requests-are-rejected"
	runbookWatchers     = runbooks + "watchers-are-behind"
	runbookTelemetry    = runbooks + "log-lines-or-spans-are-dropped"
)

// Cluster is a cluster as one member sees it.
type Cluster struct {
	Members    []Member
	HasLeader  bool
	Redundancy *Redundancy // nil if unknown
	Alarms     []Alarm
	// Endpoint is a client URL for the commands, or empty. Revision and CompactRevision are those of its member.
	Endpoint                  string
	Revision, CompactRevision int64
}

// Redundancy counts the voters.
type Redundancy struct {
	Voters, Live      int
	Unknown           int // live voters that announce no status
	FailuresTolerated int // negative without a quorum
}

// Alarm is one raised alarm.
type Alarm struct {
	Type   string `json:"type"`   // "NOSPACE", "CORRUPT" or "UNKNOWN"
	Member string `json:"member"` // hexadecimal ID, which need not be a member's; empty if it was not reported
}

// Member is one member of a Cluster.
type Member struct {
	ID, Name                    string
	Leader, Learner             bool
	Fenced, Repairing, Mismatch bool
	Absence                     *Absence // nil if the member responds, or is a connected etcd
	Figures                     *Figures // nil unless they are current

	BackupInterval, BackupAge time.Duration // 0 if backups are off, or there is none
	BackupError               string        // the last one, while attempts keep failing
	ScrubInterval, ScrubAge   time.Duration // 0 if scrubs are off, or there was no clean one
	DefragPostponed           bool
	CompactedEarly            bool

	ArchiveLag   time.Duration // age of the oldest change that the member does not know to be archived
	ArchiveError string        // why its uploads fail

	ArchiveProblem   string // a lasting fault that the lag may not show
	ArchiveGapBefore int64  // a revision that recently followed a gap
}

// Absence says why a member's figures are missing.
type Absence struct {
	Disconnected bool
	Cause        string        // such as "connection refused"; may be empty
	PeerURL      string        // may be empty
	Error        string        // the last one; may be empty
	For          time.Duration // since its last response; 0 if that is unknown
}

// Figures are what a member reports about itself.
type Figures struct {
	Up                 time.Duration
	Reads, Writes      float64 // per second
	Stalled            string
	Stages             []Stage
	Mailboxes          []Mailbox
	QuorumWait         time.Duration // the longest recent one
	Size, InUse, Quota int64         // of the database, in bytes; Quota is 0 for none
	Capacity           Capacity      // zero for older members
	Ignored            []IgnoredSetting
	Features           Features // zero for older members

	Applied  uint64             // log index
	Window   time.Duration      // that the rates cover
	Rejected map[string]float64 // requests per second, by gate
	WatchLag int64              // revisions, of the watcher that is farthest behind
}

// IgnoredSetting is a variable or file key that a member cannot use. Only the log has the reason, which may
// quote the value.
type IgnoredSetting struct {
	Source string `json:"source"` // the variable or key
	Effect string `json:"effect"` // what applies instead
}

// Stage is the recent work of a stage.
type Stage struct {
	Name           string
	Busy           float64       // share of the time
	InHand         time.Duration // spent on the current batch
	Service, Fsync time.Duration // the longest recent ones
}

// Mailbox is the state of a queue.
type Mailbox struct {
	Name            string
	Capacity        int
	Fill            float64 // 0 to 1, by messages or bytes
	Oldest, WaitP99 time.Duration
}

// Assess returns the findings, the most serious first. The list is never nil.
func Assess(c Cluster) []Finding {
	found := c.quorum()
	found = append(found, c.alarms()...)
	found = append(found, c.quota()...)
	found = append(found, c.prefixQuotas()...)
	found = append(found, c.archive()...)
	found = append(found, c.differences()...)
	for _, m := range c.Members {
		found = append(found, m.condition()...)
		if m.Figures != nil {
			found = slices.Concat(found, m.volume(), m.features(), c.jobs(m), c.backlog(m), m.delays())
		}
	}
	found = append([]Finding{}, found...) // never nil
	slices.SortStableFunc(found, func(a, b Finding) int {
		return cmp.Or(
			cmp.Compare(a.Level, b.Level), // "bad" sorts before "warn"
			cmp.Compare(slices.Index(order, a.Kind), slices.Index(order, b.Kind)),
			cmp.Compare(b.delay, a.delay),
		)
	})
	return found
}

// name falls back to the ID, because a member has no name until it has started.
func (m Member) name() string { return cmp.Or(m.Name, m.ID) }
