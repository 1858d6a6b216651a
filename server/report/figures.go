package report

import (
	"time"

	"sluice/internal/condition"
	"sluice/internal/steps"
	"sluice/server/memory"
	"sluice/server/report/counters"
	"sluice/tracing/metrics"
	"sluice/tracing/tracer"
)

// Figures are what a member tells of itself. Rates are per second.
type Figures struct {
	At        time.Time       `json:"at"`
	Version   string          `json:"version"`
	Up        float64         `json:"up_s"`
	Window    float64         `json:"window_s"` // that rates and percentiles are over; 0 before the second reading
	Raft      Raft            `json:"raft"`
	Reads     float64         `json:"reads"`  // ranges, those of transactions included
	Writes    float64         `json:"writes"` // log entries applied, which are the same on all members
	Requests  []Request       `json:"requests"`
	Mailboxes []Mailbox       `json:"mailboxes"`
	Stages    []Stage         `json:"stages"`
	Gates     []Gate          `json:"gates"`
	Turns     []Turns         `json:"turns"`
	Quorum    Spread          `json:"quorum"` // on the leader: the wait for others after its own disk
	Commit    Spread          `json:"commit"` // on the leader: from append to commit
	Watch     Watch           `json:"watch"`
	Store     Store           `json:"store"`
	Clients   []Client        `json:"clients"` // the heaviest of the last minute
	Slow      []tracer.Record `json:"slow"`    // the newest first
	Alarms    []string        `json:"alarms,omitempty"`
	Stalled   string          `json:"stalled,omitempty"` // why this member should not be asked now
	Memory    *memory.Usage   `json:"memory,omitempty"`  // likewise

	Build        string             `json:"build,omitempty"` // the version with its commit, as in Member.Version
	AlarmMembers []Alarm            `json:"alarm_members,omitempty"`
	Capacity     *counters.Capacity `json:"capacity,omitempty"`

	// Load is the unary calls within Window, apart from locks and elections. Latencies counts them since the member's
	// start: element i has those that took less than 2^i microseconds and are in no earlier element.
	Load      *steps.Load       `json:"load,omitempty"`
	Latencies metrics.Histogram `json:"latencies"`

	Features *Features `json:"features,omitempty"`

	// Conditions are what the member has found about itself.
	Conditions []condition.Condition `json:"conditions"`
	// Notices need no repair.
	Notices []condition.Condition `json:"notices,omitempty"`
}

// Raft is how far a member is.
type Raft struct {
	State    string     `json:"state"` // "leader", "follower", "candidate", "pre-candidate"
	Term     uint64     `json:"term"`
	Leader   string     `json:"leader"`
	Commit   uint64     `json:"commit"`
	Applied  uint64     `json:"applied"`
	Backlog  float64    `json:"backlog_bytes"` // appended and not applied
	Progress []Progress `json:"progress,omitempty"`
}

// Progress is how far another member is, as the leader knows it.
type Progress struct {
	ID    string `json:"id"`
	Match uint64 `json:"match"`
	Lag   uint64 `json:"lag"` // entries that are in the leader's log and not known to be in this one's
	State string `json:"state"`
}

// Spread tells of durations, in microseconds, within the factor of two that the meters' buckets have.
type Spread struct {
	Count uint64  `json:"n"`
	P50   float64 `json:"p50_us"`
	P99   float64 `json:"p99_us"`
	Worst float64 `json:"worst_us"` // of the last two seconds
}

// Mailbox is one queue.
type Mailbox struct {
	Name      string  `json:"name"`
	Stage     string  `json:"stage"` // that takes from it
	Depth     int     `json:"depth"`
	Capacity  int     `json:"capacity"`
	Bytes     int64   `json:"bytes"`
	BytesMax  int64   `json:"bytes_max,omitempty"`
	HighWater int     `json:"high_water"`
	Rate      float64 `json:"rate"`
	Rejected  float64 `json:"rejected"`
	Blocked   float64 `json:"blocked"` // sends that had to wait for room
	Batch     float64 `json:"batch"`   // messages taken at once, on average
	Wait      Spread  `json:"wait"`
	Oldest    float64 `json:"oldest_us"`  // how long the first that waits has done so
	InHand    float64 `json:"in_hand_us"` // how long the stage has been at what it took
	// Setting lists the settings that size the mailbox, as in "mailbox-persist=64". It is empty for a fixed size.
	Setting string `json:"setting,omitempty"`
}

// Turns is what waits for its client's turn: "client" in the lane of that name, "read-budget" for room to be answered.
type Turns struct {
	Name    string `json:"name"`
	Waiting int64  `json:"waiting"` // requests
	Bytes   int64  `json:"bytes"`
	Clients int64  `json:"clients"`
}

// Request is the unary calls of one method that clients have made of this member.
type Request struct {
	Method string  `json:"method"`
	Rate   float64 `json:"rate"`
	Took   Spread  `json:"took"`
}

// Stage is one stage's work.
type Stage struct {
	Name    string  `json:"name"`
	Batches float64 `json:"batches"`
	Items   float64 `json:"items"`
	Bytes   float64 `json:"bytes"`
	Busy    float64 `json:"busy"`  // share of the time, 0 to 1
	Batch   float64 `json:"batch"` // requests or entries in a batch, on average
	Service Spread  `json:"service"`
	Write   *Spread `json:"write,omitempty"` // of stages with a disk
	Fsync   *Spread `json:"fsync,omitempty"`
	// FsyncMean is exact, unlike the percentiles.
	FsyncMean float64 `json:"fsync_mean_us,omitempty"`
}

// Watch is the watchers by what they wait for.
type Watch struct {
	Streams int            `json:"streams"`
	Classes []WatcherClass `json:"classes"`
	Pending int            `json:"pending_events"`
}

// WatcherClass is the watchers of one class.
type WatcherClass struct {
	Class    string `json:"class"`
	Watchers int    `json:"watchers"`
	Lag      int64  `json:"lag_revisions"` // of the farthest behind
}

// Store is the size of the database.
type Store struct {
	Revision int64 `json:"revision"`
	Keys     int64 `json:"keys"`
	Size     int64 `json:"size_bytes"`
	InUse    int64 `json:"in_use_bytes"`
	Quota    int64 `json:"quota_bytes"` // 0: none; -1: unknown, for etcd up to 3.5 without metrics
}

// Client is what one host and user have asked for in the last minute.
type Client struct {
	Host     string `json:"host"`
	User     string `json:"user,omitempty"`
	Requests uint64 `json:"requests"`
	Received uint64 `json:"received_bytes"`
	Sent     uint64 `json:"sent_bytes"`
}

// Gate is a limit that can make work wait or can reject it. Rates are per second.
type Gate struct {
	Name    string  `json:"name"`            // that of its setting, if it has one
	Limit   string  `json:"limit,omitempty"` // the value of the setting
	Waiting int     `json:"waiting"`         // items waiting now
	Held    float64 `json:"held"`            // rate of items that had to wait
	Closed  float64 `json:"closed"`          // share of the time in which anything was waiting, 0 to 1
	Queue   float64 `json:"queue"`           // average number of waiting items
	Refused float64 `json:"refused"`         // rate of rejected items
}

// Alarm is one raised alarm.
type Alarm struct {
	Type   string `json:"type"`   // "NOSPACE", "CORRUPT" or "UNKNOWN"
	Member string `json:"member"` // hexadecimal ID, which need not be a member's; empty if it was not reported
}
