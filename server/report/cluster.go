// Package report has the types in which members describe themselves and their cluster. Their JSON is /pipeline.json and
// the peer protocol, and package rules reads them as they are.
package report

import (
	"cmp"
	"slices"
	"time"

	"sluice/internal/calls"
	"sluice/internal/condition"
	"sluice/internal/steps"
)

// Cluster is what /pipeline.json answers.
type Cluster struct {
	At      time.Time `json:"at"`
	ID      string    `json:"cluster"`
	Self    string    `json:"self"`   // the member that answers
	Leader  string    `json:"leader"` // as that one knows it, empty for none
	Term    uint64    `json:"term"`
	Members []Member  `json:"members"`          // this one first, then by name
	Advice  *Advice   `json:"advice,omitempty"` // from the last minute
	Health  *Health   `json:"health,omitempty"`

	Findings []condition.Condition `json:"findings"`          // the most serious first
	Summary  string                `json:"summary,omitempty"` // of the load, if there are no findings
	// Notices are events of the last day that need no repair, such as the replacement of a member.
	Notices []condition.Condition `json:"notices,omitempty"`
	Calls   *Calls                `json:"calls,omitempty"`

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

// Title returns the member's name, or its ID: a member has no name until it has started.
func (m Member) Title() string { return cmp.Or(m.Name, m.ID) }

// Current returns the member's figures, or nil unless it has just reported them.
func (m Member) Current() *Figures {
	if m.Reach != Live {
		return nil
	}
	return m.Figures
}

// Member returns the member with an ID, or nil.
func (c *Cluster) Member(id string) *Member {
	if i := slices.IndexFunc(c.Members, func(m Member) bool { return m.ID == id }); i >= 0 {
		return &c.Members[i]
	}
	return nil
}

// VersionPrefix starts the Member.Version of a Sluice member.
const VersionPrefix = "sluice-"
