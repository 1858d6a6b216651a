package report

import (
	"strings"

	"sluice/internal/calls"
	"sluice/internal/cause"
	"sluice/internal/condition"
)

// Advice names the largest cause of delays, and the command that would help.
type Advice struct {
	Bottleneck  string   `json:"bottleneck"` // a constant of package cause
	Summary     string   `json:"summary"`
	Evidence    []string `json:"evidence"`
	Setting     string   `json:"setting,omitempty"`
	Recommended string   `json:"recommended,omitempty"` // value for Setting; empty if it is a matter of policy
	Command     string   `json:"command,omitempty"`     // makes the change; see WithCommand
	Steps       []Step   `json:"steps,omitempty"`       // if Command cannot reach all members; see WithSteps
	Keep        string   `json:"keep,omitempty"`        // how to keep the change across restarts
	Seconds     float64  `json:"window_s"`              // length of the measured load
	Members     []string `json:"members,omitempty"`     // where the cause is; for a network, the ends of the link
	Unsure      bool     `json:"unsure,omitempty"`      // evidence is missing, or another cause is as likely
	Ended       float64  `json:"ended_s,omitempty"`     // the time since the cause has ended; 0 while it lasts
	Culprit     string   `json:"culprit,omitempty"`     // the line of Evidence about the most expensive calls

	Headline     string         `json:"headline,omitempty"`      // the sentence of Summary that names the cause, if one does
	Finding      condition.Kind `json:"finding,omitempty"`       // the kind of the finding with which Summary begins
	SlowestTrace *calls.Trace   `json:"slowest_trace,omitempty"` // of the interval, if any was exported

	// Concern is set if the clients have nothing to wait for, but something still needs a look.
	Concern string `json:"concern,omitempty"`

	// Client is set if one client's calls are the cause, as in "the user app at 10.0.0.9". Prefix is that of its keys, if
	// it is known and may be shown.
	Client string `json:"client,omitempty"`
	Prefix string `json:"prefix,omitempty"`
	// Undo takes back the change of Command.
	Undo string `json:"undo,omitempty"`

	Rare   bool   `json:"-"` // the cause has delayed only a few calls
	Change Change `json:"-"`
}

// Change has what a command needs beside the setting and its recommended value.
type Change struct {
	Current          string // the value of the setting
	SetRule          string // an admission rule
	RemoveRule       string // the subject of one
	MoveFrom, MoveTo string // the leader's client URL, and the ID of a better leader
}

// The values of Advice.Concern.
const (
	Rejections = "rejections"
	UnfeltDisk = "disk"
)

// FoundNoLimit reports whether the members could serve more than they are asked for.
func (a Advice) FoundNoLimit() bool {
	return a.Bottleneck == cause.Idle || a.Bottleneck == cause.Clients
}

// AllClear reports whether the advice has found nothing in the load.
func (a Advice) AllClear() bool { return a.FoundNoLimit() && a.Concern == "" }

// FirstSentence cuts a text that has no headline of its own.
func FirstSentence(text string) string {
	sentence, _, _ := strings.Cut(text, ". ")
	return strings.TrimSuffix(sentence, ".") + "."
}
