package report

import "time"

// Health is the redundancy of a cluster, as the responding member sees it.
type Health struct {
	Voters  int `json:"voters"`
	Live    int `json:"live"`    // voters that are connected, and not known to be behind, fenced or under repair
	Unknown int `json:"unknown"` // live voters that announce no status, such as etcd members
	// FailuresTolerated is the number of further voters that can fail. It is negative without a quorum.
	FailuresTolerated int `json:"failures_tolerated"`
}

// MemberHealth is a member's role and condition.
type MemberHealth struct {
	Role            string `json:"role"`  // "voter", "learner", "standby" or "replica"
	State           string `json:"state"` // "healthy", "behind", "fenced", "repairing", "unknown" or "unreachable"
	Mismatch        bool   `json:"mismatch,omitempty"`
	Defragmenting   bool   `json:"defragmenting,omitempty"`    // automatically
	DefragPostponed bool   `json:"defrag_postponed,omitempty"` // for lack of disk space
	CompactedEarly  bool   `json:"compacted_early,omitempty"`  // recently, because the quota was near
	Scrub           *Job   `json:"scrub,omitempty"`            // nil if unknown
	Backup          *Job   `json:"backup,omitempty"`           // likewise

	Archive *Archive `json:"archive,omitempty"` // nil if it is off or unknown
}

// Archive is a member's view of the continuous archive.
type Archive struct {
	History   string  `json:"history"` // empty until the cluster has chosen one
	Uploading bool    `json:"uploading"`
	Lag       float64 `json:"lag_s"`           // age of the oldest change that is not archived
	Error     string  `json:"error,omitempty"` // why this member's uploads fail

	Problem   string `json:"problem,omitempty"`    // a lasting fault that the lag may not show
	GapBefore int64  `json:"gap_before,omitempty"` // a revision that recently followed some that cannot be restored
	BaseError string `json:"base_error,omitempty"` // why this member has been unable to upload a base snapshot
	BaseIndex uint64 `json:"base_index,omitempty"` // the last log entry in the newest base snapshot
}

// Job is the schedule of a member's scrubs or backups.
type Job struct {
	Interval float64   `json:"interval_s"`      // 0 if the job is off
	Last     time.Time `json:"last,omitzero"`   // the last clean pass or backup, by that member's clock
	Age      *float64  `json:"age_s,omitempty"` // of Last; nil if there is none
	Error    string    `json:"error,omitempty"` // the last one, while attempts keep failing
}

// Aged returns a copy of j with its Age at now. A clock that is ahead of this member's gives 0. j may be nil.
func (j *Job) Aged(now time.Time) *Job {
	if j == nil || j.Last.IsZero() {
		return j
	}
	aged := *j
	aged.Age = new(max(now.Sub(j.Last), 0).Round(time.Millisecond).Seconds())
	return &aged
}
