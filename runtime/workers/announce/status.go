// Package announce exchanges each member's recovery status between Sluice peers.
//
// etcd and older Sluice releases announce nothing. A missing status means unknown, and never counts as agreement.
package announce

import "time"

// Role says what a member is meant to become while it is a learner.
type Role string

// The roles. The empty role is unknown.
const (
	Voter   Role = "voter"   // promoted once it is stable
	Standby Role = "standby" // promoted to replace a dead voter
	Replica Role = "replica" // promoted only by hand
)

// Status is what a member announces. Its JSON keys are a peer protocol: add keys, but do not change them.
//
// Times are by the announcing member's wall clock. They are for display and must not decide anything on a peer.
type Status struct {
	Role         Role   `json:"role"`
	ApplyVersion int    `json:"applyVersion"`
	Applied      uint64 `json:"applied"`     // index
	LearnersMax  int    `json:"learnersMax"` // --max-learners
	// ChecksChanges means that as the leader, the member checks forwarded membership changes, including promotions.
	ChecksChanges bool `json:"checksChanges,omitempty"`

	Auto               bool `json:"auto,omitempty"`               // --initial-cluster-state=auto
	PromotesStandbys   bool `json:"promotesStandbys,omitempty"`   // announced only with Auto
	ClientCertificates bool `json:"clientCertificates,omitempty"` // its clients need one; announced only with Auto

	Founding *Founding `json:"founding,omitempty"` // nil if not announced; never modified

	Stored  uint64 `json:"stored,omitempty"`  // the last committed entry on its disk; older releases have only Applied
	Due     uint64 `json:"-"`                 // an entry that some member had applied two polls before this status
	Stalled bool   `json:"stalled,omitempty"` // its disk does not respond
	CutOff  bool   `json:"cutOff,omitempty"`  // it cannot dial its leader

	RoundTrip time.Duration `json:"-"` // of the request for this status

	Watched int64 `json:"watched,omitempty"` // the oldest revision that a watcher needs; 0 without watchers

	Fenced          bool `json:"fenced,omitempty"`
	Repairing       bool `json:"repairing,omitempty"`
	Defragmenting   bool `json:"defragmenting,omitempty"`   // automatically, or is about to
	DefragDue       bool `json:"defragDue,omitempty"`       // waits for its turn to defragment
	DefragPostponed bool `json:"defragPostponed,omitempty"` // for lack of disk space
	CompactedEarly  bool `json:"compactedEarly,omitempty"`  // recently, because the quota was near

	ChangedValues int `json:"changedValues,omitempty"` // found in the database; other damage counts as one

	SlowDisk bool   `json:"slowDisk,omitempty"` // a recent log write took more than half of --disk-stall-max
	Space    *Space `json:"space,omitempty"`    // nil without a reserve, and in the local status

	PassAgreed    bool      `json:"passAgreed,omitempty"` // the latest complete scrub pass agreed with a majority
	Mismatch      bool      `json:"mismatch,omitempty"`   // a scrub found a mismatch that is not resolved
	LastCleanPass time.Time `json:"lastCleanPass,omitzero"`
	LastBackup    time.Time `json:"lastBackup,omitzero"`
	BackupError   string    `json:"backupError,omitempty"` // the last one, while attempts keep failing

	ScrubInterval  time.Duration `json:"scrubInterval,omitempty"`  // 0 if scrubbing is off
	BackupInterval time.Duration `json:"backupInterval,omitempty"` // 0 if backups are off

	Archive *Archive `json:"archive,omitempty"` // nil if the archive is off; replaced, never modified

	// A pass vouches only for the backups taken before its first slice. These two are not announced.
	PassBegan      time.Time `json:"-"` // the first slice of the pass in progress; zero between passes
	CleanPassBegan time.Time `json:"-"` // the first slice of the pass that ended at LastCleanPass

	// Silence is a lower bound on how long each other member has been neither connected nor responding. Time during
	// which the announcing member was stopped or paused does not count.
	Silence map[uint64]time.Duration `json:"silence,omitempty"`
	// Lacks lists the members that raft had no connection to at the last two polls, even if they still respond to
	// calls. It is replaced, never modified.
	Lacks []uint64 `json:"lacks,omitempty"`
}

// Archive is a member's view of the continuous archive.
type Archive struct {
	History   string        `json:"history,omitempty"`
	Index     uint64        `json:"index,omitempty"` // the last entry known to be archived
	Lag       time.Duration `json:"lag,omitempty"`   // age of the oldest change after it
	Uploading bool          `json:"uploading,omitempty"`
	Error     string        `json:"error,omitempty"`   // why this member's uploads fail
	Failing   bool          `json:"failing,omitempty"` // for so long that another member should try
	Gap       bool          `json:"gap,omitempty"`     // this member's log may not continue the archive

	Problem   string `json:"problem,omitempty"`   // a lasting fault that the lag may not show
	BaseError string `json:"baseError,omitempty"` // why this member has been unable to upload a base
	GapBefore int64  `json:"gapBefore,omitempty"` // a revision that recently followed some that cannot be restored
	Base      uint64 `json:"base,omitempty"`      // the last entry of the newest base
	Wanted    uint64 `json:"wanted,omitempty"`    // a base is due until one has this entry
	Keys      string `json:"keys,omitempty"`      // the fingerprint of this member's recipients
	Ages      *Ages  `json:"ages,omitempty"`

	Keeps *Keeps `json:"keeps,omitempty"`
	Idle  *Idle  `json:"idle,omitempty"`
}

// Keeps holds the --archive-keep of each member, as far as one member knows. It is replaced, never modified.
type Keeps map[uint64]time.Duration

// Idle says that the first change after the entry Index was not committed before Until.
type Idle struct {
	Index uint64    `json:"index"`
	Until time.Time `json:"until"`
}

// Ages says how long the archive's bases have existed, in the time that members have run.
type Ages struct {
	Running time.Duration `json:"running"`
	Bases   []BaseAge     `json:"bases"` // oldest first
}

// BaseAge is a base, and the running time by which it was complete.
type BaseAge struct {
	Index uint64        `json:"index"`
	At    time.Duration `json:"at"`
}

// Space is the state of a member's volumes.
type Space struct {
	Low       bool  `json:"low,omitempty"`      // a volume is down to its reserve
	Critical  bool  `json:"critical,omitempty"` // and the member may soon be unable to store entries
	RoomBytes int64 `json:"roomBytes"`          // of entries that fit above the reserves; negative if they are in use
}
