package report

import (
	"sluice/internal/condition"
)

// Trouble is one thing that was wrong in a minute. Its JSON keys are stored, and are a peer protocol.
type Trouble struct {
	Level   condition.Level `json:"level"`
	Cause   string          `json:"cause"`             // the kind of a finding, or the advice's bottleneck or concern
	Members []string        `json:"members,omitempty"` // where the cause was
	Text    string          `json:"text"`              // names no key
	// Client has caused the most load, unless it is Blamed for the trouble or has a Role.
	Client string `json:"client,omitempty"`
	Prefix string `json:"prefix,omitempty"` // likewise; empty if the caller may not see keys
	Blamed bool   `json:"blamed,omitempty"`
	Role   Role   `json:"role,omitempty"`

	Rank Rank `json:"rank,omitempty"`
	// Seen is the first and the last second of the minute in which a fault was seen. Harm to calls has none.
	Seen []int `json:"seen_s,omitempty"`
}

// Misconfigured is the Cause of a member that runs, but that its peers cannot accept. No planned stop explains that.
const Misconfigured = "misconfigured"

// Role says why a Trouble names a client that it does not blame.
type Role string

// The roles.
const (
	Writer   Role = "writer"   // it has written the most bytes
	Affected Role = "affected" // it has got the most errors
)

// Rank says how well a Trouble explains its minute. The highest is the minute's title. The numbers are stored.
type Rank int

// The ranks.
const (
	Standing     Rank = 10  // a fault that no client feels, such as a failing backup
	Limited      Rank = 20  // a bottleneck that has made no call slow
	Unexplained  Rank = 30  // calls were slow or failed
	Symptom      Rank = 40  // a sign of delay in a member, such as a full mailbox
	Impaired     Rank = 50  // a fault that clients can feel, such as a slow disk
	Leaderless   Rank = 60  // there was no leader, or calls waited for another member
	Errors       Rank = 70  // calls were rejected or refused
	Explained    Rank = 80  // calls were slow or failed for a known cause
	Disconnected Rank = 90  // a link was broken
	Absent       Rank = 100 // a member did not respond
	Stopped      Rank = 110 // by its own account, a member did not run or could not serve
)
