package findings

import (
	"cmp"
	"slices"
	"time"

	"sluice/internal/calls"
	"sluice/internal/condition"
)

// Finding is a condition without its methods, which would otherwise become part of the public API.
type Finding condition.Condition

// From converts conditions. The result is never nil.
func From(list []condition.Condition) []Finding {
	found := make([]Finding, len(list))
	for i, c := range list {
		found[i] = Finding(c)
	}
	return found
}

// Cluster is a cluster as one member sees it.
type Cluster struct {
	Members    []Member
	HasLeader  bool
	Redundancy *Redundancy // nil if unknown
	Alarms     []Alarm
	Calls      calls.Record // of all members in the last minute
	// Endpoint is a client URL for the commands, or empty. Revision and CompactRevision are those of its member.
	Endpoint                  string
	Revision, CompactRevision int64
}

// Redundancy counts the voters.
type Redundancy struct {
	Voters, Live      int
	FailuresTolerated int // negative without a quorum
}

// Alarm is one raised alarm.
type Alarm struct {
	Type   string `json:"type"`   // "NOSPACE", "CORRUPT" or "UNKNOWN"
	Member string `json:"member"` // hexadecimal ID, which need not be a member's; empty if it was not reported
}

// Member is one member of a Cluster.
type Member struct {
	ID, Name          string
	Leader, Learner   bool
	Promotable        bool // a healthy learner that is neither a standby nor a replica
	Fenced, Repairing bool
	Absence           *Absence              // nil if the member responds, or is a connected etcd
	Figures           *Figures              // nil unless they are current
	Conditions        []condition.Condition // that the member reports

	ArchiveLag   time.Duration // age of the oldest change that the member does not know to be archived
	ArchiveError string        // why its uploads fail
}

// Absence says why a member's figures are missing.
type Absence struct {
	Disconnected bool
	Cause        string        // such as "connection refused"; may be empty
	PeerURL      string        // may be empty
	Error        string        // the last one; may be empty
	For          time.Duration // since its last response; 0 if that is unknown
}

// Figures are a member's measurements.
type Figures struct {
	Reads, Writes      float64 // per second
	Stages             []Stage
	Mailboxes          []Mailbox
	QuorumWait         time.Duration // the longest recent one
	Size, InUse, Quota int64         // of the database, in bytes; Quota is 0 for none, and -1 if it is unknown
	Capacity           Capacity      // zero for older members
	Features           Features      // zero for older members

	Applied  uint64             // log index
	Window   time.Duration      // that the rates cover
	Rejected map[string]float64 // requests per second, by gate
	WatchLag int64              // revisions, of the watcher that is farthest behind
}

// Stage is the recent work of a stage.
type Stage struct {
	Name           string
	Busy           float64       // share of the time
	InHand         time.Duration // spent on the current batch
	Service, Fsync time.Duration // upper bounds of the longest recent ones
	FsyncMean      time.Duration // 0 for older members
}

// Mailbox is the state of a queue.
type Mailbox struct {
	Name     string
	Capacity int
	Fill     float64 // 0 to 1, by messages or bytes
	Oldest   time.Duration
}

// Assess returns the members' own conditions and those that follow from comparing the members, the most serious first.
// The list is never nil.
func Assess(c Cluster) []Finding {
	found := slices.Concat(c.quorum(), c.alarms(), c.quota(), c.prefixQuotas(), c.archiveLag(), c.differences())
	badCertificate := slices.ContainsFunc(c.Members, reports(condition.PeerCertificate))
	for _, m := range c.Members {
		found = append(found, condition.About(m.ID, m.Name, append(m.state(badCertificate), c.behind(m)...)...)...)
		for _, own := range m.Conditions {
			same := func(f condition.Condition) bool { return f.Kind == own.Kind && f.Text == own.Text }
			if !slices.ContainsFunc(found, same) { // several members can report one fact
				found = append(found, own)
			}
		}
	}
	condition.Sort(found)
	c.addDiskRisk(found)
	return From(found)
}

// name falls back to the ID, because a member has no name until it has started.
func (m Member) name() string { return cmp.Or(m.Name, m.ID) }
