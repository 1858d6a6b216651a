package statuspage

import (
	"time"

	"sluice/internal/calls"
	"sluice/internal/steps"
	"sluice/server/diagnosis/advice"
	"sluice/server/diagnosis/findings"
	"sluice/server/internal/memory"
	"sluice/tracing"
)

// Cluster is what /pipeline.json answers.
type Cluster struct {
	At      time.Time      `json:"at"`
	ID      string         `json:"cluster"`
	Self    string         `json:"self"`   // the member that answers
	Leader  string         `json:"leader"` // as that one knows it, empty for none
	Term    uint64         `json:"term"`
	Members []Member       `json:"members"`          // this one first, then by name
	Advice  *advice.Advice `json:"advice,omitempty"` // from the last minute
	Health  *Health        `json:"health,omitempty"`

	Findings []findings.Finding `json:"findings"`          // the most serious first; nil from a member up to 0.2.0
	Summary  string             `json:"summary,omitempty"` // of the load, if there are no findings
	// Notices are events of the last day that need no repair, such as the replacement of a member.
	Notices []findings.Finding `json:"notices,omitempty"`
	Calls   *Calls             `json:"calls,omitempty"` // nil from an older member

	// Older members do not report these.
	Headline    string         `json:"headline,omitempty"`     // one sentence, if there are no findings
	MeanRequest *steps.Request `json:"mean_request,omitempty"` // of the members' loads; nil without requests
	TuneCommand string         `json:"tune_command,omitempty"` // reaches the members from the machine of Self
}

// Calls is what the clients of all members have experienced in the last minute.
type Calls struct {
	Record calls.Record `json:"record"`
	Text   string       `json:"text"`
	// Restarted says that a member has restarted in that minute, so that its earlier calls are missing.
	Restarted bool `json:"restarted,omitempty"`
	// Partial says that a member has not reported its calls, so that errors can be missing from Record.
	Partial bool `json:"partial,omitempty"`
}

// Notable reports whether Text has more to say than that all calls were served. c may be nil.
func (c *Calls) Notable() bool {
	return c != nil && (c.Record.Troubled() || len(c.Record.Reasons) > 0 || c.Restarted || c.Partial)
}

// Reach says how a member's figures came.
type Reach string

// A member is Live when it has just answered, Late when it has not and its figures are old, Silent when it has not
// answered for long or ever, and Foreign when it is connected but does not run Sluice.
const (
	Live    Reach = "live"
	Late    Reach = "late"
	Silent  Reach = "silent"
	Foreign Reach = "foreign"
)

// Member is one member as the one that answers sees it.
type Member struct {
	ID      string   `json:"id"`
	Name    string   `json:"name"`
	Learner bool     `json:"learner,omitempty"`
	Reach   Reach    `json:"reach"`
	Age     int64    `json:"age_ms"` // of the figures
	Why     string   `json:"why,omitempty"`
	Figures *Figures `json:"figures,omitempty"`

	Health *MemberHealth `json:"health,omitempty"`
	// Settings are those that sluice tune changes, as in "mailbox-persist=64", apart from the admission rules.
	Settings []string `json:"settings,omitempty"`

	Version   string `json:"version,omitempty"` // such as "sluice-0.3.0" or "etcd-3.7.3"; the last one known
	PeerURL   string `json:"peer_url,omitempty"`
	ClientURL string `json:"client_url,omitempty"`
	Failure   string `json:"failure,omitempty"` // why it is not connected, such as "connection refused"
	Error     string `json:"error,omitempty"`   // the last error behind Failure
}

// VersionPrefix starts the Member.Version of a Sluice member.
const VersionPrefix = "sluice-"

// Figures are what a member tells of itself. Rates are per second.
type Figures struct {
	At        time.Time        `json:"at"`
	Version   string           `json:"version"`
	Up        float64          `json:"up_s"`
	Window    float64          `json:"window_s"` // that rates and percentiles are over; 0 before the second reading
	Raft      Raft             `json:"raft"`
	Reads     float64          `json:"reads"`  // ranges, those of transactions included
	Writes    float64          `json:"writes"` // log entries applied, which are the same on all members
	Requests  []Request        `json:"requests"`
	Mailboxes []Mailbox        `json:"mailboxes"`
	Stages    []Stage          `json:"stages"`
	Gates     []Gate           `json:"gates"`
	Turns     []Turns          `json:"turns"`
	Quorum    Spread           `json:"quorum"` // on the leader: the wait for others after its own disk
	Commit    Spread           `json:"commit"` // on the leader: from append to commit
	Watch     Watch            `json:"watch"`
	Store     Store            `json:"store"`
	Clients   []Client         `json:"clients"` // the heaviest of the last minute
	Slow      []tracing.Record `json:"slow"`    // the newest first
	Alarms    []string         `json:"alarms,omitempty"`
	Stalled   string           `json:"stalled,omitempty"` // why this member should not be asked now
	Memory    *memory.Usage    `json:"memory,omitempty"`  // likewise

	// Older members do not report these.
	Build        string             `json:"build,omitempty"` // the version with its commit, as in Member.Version
	AlarmMembers []findings.Alarm   `json:"alarm_members,omitempty"`
	Capacity     *findings.Capacity `json:"capacity,omitempty"`

	// Load is the unary calls within Window, apart from locks and elections. Latencies counts them since the member's
	// start: element i has those that took less than 2^i microseconds and are in no earlier element.
	Load      *steps.Load `json:"load,omitempty"`
	Latencies []uint64    `json:"latencies,omitempty"`

	Features *findings.Features `json:"features,omitempty"`

	// Conditions are what the member has found about itself. They are nil from an older member.
	Conditions []findings.Finding `json:"conditions"`
	// Notices are apart, because older members and commands would take them for faults.
	Notices []findings.Finding `json:"notices,omitempty"`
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
	// FsyncMean is exact, unlike the percentiles. Members up to 0.9.0 do not report it.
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
