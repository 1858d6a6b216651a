// Package mailboxes declares a member's mailboxes. The bindings of their settings, their gates, their places on the
// pipeline page and the tests' flag -tiny all derive from its table.
//
// # Adding a mailbox
//
// The mailbox revoker is an example of steps 1 to 3.
//
//  1. Add a row to table.go; [Spec] explains the fields. Give it the Capacity "mailbox-NAME", or the Reason why its size
//     is fixed.
//  2. Create it with mailbox.New, in Member.build (runtime/member/member.go) or in its stage. Return it from Member.mailboxes,
//     or from the stage's Mailboxes.
//  3. In runtime/stages.go or wiring.go, add an edge from each sender to the receiver. Build a new receiver in
//     runtime/member/components.go. It needs a row in stageLoops with its own edges, which no test checks for omissions, and a
//     step in Member.drain that closes its mailbox. Without that step, tests fail with "shutdown timed out".
//  4. For a new setting, add a Spec to runtime/settings/table_pipeline.go, with the Type Messages, Min "1", Max
//     countMax, Tunable, a Help and no Field. Its Default is the capacity from step 2. Run
//     go generate ./server/config ./deploy.
//  5. List that setting in server/features/diagnosis/rules: in limits if raising it can speed up requests, otherwise in
//     notedGates.
//
// Then run these tests, whose failures name what is missing:
//
//	go test -run 'Mailbox|Gate|Edge|ReferencePage' ./internal/mailboxes ./runtime/member ./runtime/settings ./tracing/tracer \
//	  ./server/config ./server/features/diagnosis/rules ./server/daemon
package mailboxes

import (
	"iter"
	"regexp"
	"slices"
	"strings"
)

// Spec declares one mailbox.
type Spec struct {
	// Name is the name in its mailbox.Config, with "ID" in place of a peer's member ID.
	Name string
	// Stage is the stage under which the page shows it, or NoStage.
	Stage string
	// Loop names its receiver in runtime/member/wiring.go, if that is not Stage.
	Loop string
	// Background shows it only in /metrics. Long waits are normal there, and the page would report a stuck stage.
	Background bool

	// Capacity, Bytes and Batch name the tunable settings for its limits, each of which is also a gate. Mailboxes may
	// share a setting. Bytes and Batch need a Capacity.
	Capacity, Bytes, Batch string
	// FixedBytes says that it has a Capacity, and a byte limit without a setting.
	FixedBytes bool
	// Credits says that Capacity counts its sender's credits, so that resizing the mailbox is not enough.
	Credits bool
	// Reason says why it has no Capacity. It completes a sentence that begins with the mailbox's name.
	Reason string
	// Follows names the tunable settings from which its capacity is derived.
	Follows []string

	// Delays lists the spans of a request that grow while it is full, and BatchDelays those that grow at its batch
	// limit. They are empty if no request waits. The first mailbox that names a setting decides for that gate.
	Delays, BatchDelays []string
}

// NoStage is the Stage of a mailbox whose receiver's time counts towards no stage.
const NoStage = "none"

// The spans in which a request waits for a stage. They are read-only.
var (
	QueueSpans     = []string{"queue"}
	ReplicateSpans = []string{"replicate-wait", "replicate", "forward"}
	PersistSpans   = []string{"persist-wait"}
	ApplySpans     = []string{"commit", "apply", "catchup"}
)

// All iterates over the table.
func All() iter.Seq[Spec] { return slices.Values(table) }

var ofPeer = regexp.MustCompile(`^(?:peer-.+-|peers: ?)(\w+)$`)

// Lookup finds a mailbox. A peer's mailbox has the peer's ID or name in its own, or begins with "peers:" as on the
// page.
func Lookup(name string) (_ Spec, found bool) {
	if strings.HasPrefix(name, "peer") {
		name = ofPeer.ReplaceAllString(name, "peer-ID-$1")
	}
	if i := slices.IndexFunc(table, func(s Spec) bool { return s.Name == name }); i >= 0 {
		return table[i], true
	}
	return Spec{}, false
}

// PerPeer reports whether there is one for each peer. These come and go, so the transport sizes them and they have no
// gates.
func (s Spec) PerPeer() bool { return s.Stage == "peer" }

// Settings returns the tunable settings that size the mailbox, the one for its capacity first.
func (s Spec) Settings() []string {
	return slices.DeleteFunc(append([]string{s.Capacity, s.Bytes}, s.Follows...), func(s string) bool { return s == "" })
}

// Gates returns the names of the gates at its three limits. A limit without a gate has an empty name.
func (s Spec) Gates() (capacity, bytes, batch string) {
	switch {
	case s.PerPeer():
		return "", "", ""
	case s.FixedBytes:
		return s.Capacity, s.Name + "-bytes", s.Batch
	}
	return s.Capacity, s.Bytes, s.Batch
}

// Names returns the names of the daemon's mailboxes, as in --mailbox-NAME.
func Names() []string {
	var names []string
	for box := range All() {
		if name, ok := strings.CutPrefix(box.Capacity, "mailbox-"); ok && !slices.Contains(names, name) {
			names = append(names, name)
		}
	}
	return names
}
