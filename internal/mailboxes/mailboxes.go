// Package mailboxes is the table of a member's mailboxes: the settings that size each one, or why it has none.
package mailboxes

import (
	"regexp"
	"slices"
)

// Limits describes one mailbox.
type Limits struct {
	// Capacity, Bytes and Batch name the tunable settings for its limits. A limit without one is empty.
	Capacity, Bytes, Batch string
	// Follows names the tunable settings from which its capacity is derived.
	Follows []string
	// Reason says why it has no Capacity. It completes a sentence that begins with the mailbox's name.
	Reason string
}

const (
	wakeUp = "has a fixed size, because it holds only a wake-up signal"
	fixed  = "has a fixed size, because "
)

// table has "ID" in place of a peer's member ID.
var table = map[string]Limits{
	"propose":          {Capacity: "mailbox-propose", Bytes: "mailbox-propose-bytes"},
	"propose-system":   {Capacity: "mailbox-system", Bytes: "mailbox-system-bytes"},
	"replicate-intake": {Capacity: "mailbox-replicate", Batch: "batch-replicate"},
	"replicate-peers":  {Capacity: "mailbox-replicate"},
	"persist":          {Capacity: "mailbox-persist", Batch: "batch-persist"},
	"apply":            {Capacity: "mailbox-apply", Batch: "batch-apply"},
	"watch":            {Capacity: "mailbox-watch", Bytes: "mailbox-watch-bytes", Batch: "batch-watch"},
	"expire":           {Capacity: "mailbox-expire", Batch: "batch-expire"},
	"revoker":          {Capacity: "mailbox-expire"},
	"backend":          {Capacity: "mailbox-backend", Batch: "batch-backend"},
	"peer-ID-control":  {Capacity: "mailbox-peer-control"},
	"peer-ID-log":      {Capacity: "mailbox-peer-log"},

	"replicate-acks": {
		Follows: []string{"mailbox-persist", "mailbox-apply"},
		Reason:  "is sized by mailbox-persist and mailbox-apply, so that it has room for every acknowledgement",
	},
	"exporter": {Reason: "is sized by trace-span-queue; set --trace-span-queue and restart the member"},

	"propose-events":   {Reason: wakeUp},
	"propose-reads":    {Reason: wakeUp},
	"replicate-ticks":  {Reason: wakeUp},
	"propose-callers":  {Reason: fixed + "it carries only notices about requests that mailbox-propose has admitted"},
	"propose-results":  {Reason: fixed + "it has room for the result of every pending request"},
	"propose-out":      {Reason: fixed + "it hands over one batch at a time, which batch-propose limits"},
	"reader":           {Reason: fixed + "one read of old log entries runs at a time"},
	"replicate-reread": {Reason: fixed + "one read of old log entries runs at a time"},
	"peer-ID-snapshot": {Reason: fixed + "a peer receives one snapshot at a time"},
	"apply-compactor":  {Reason: fixed + "one compaction runs at a time"},
	"apply-work":       {Reason: fixed + "it holds only background work for the apply stage"},
	"apply-flusher":    {Reason: fixed + "it holds only requests that wait for a database commit"},
	"apply-recaller":   {Reason: fixed + "it holds only background reads from the database"},
	"backend-sealed":   {Reason: fixed + "each message is a whole write buffer, which backend-batch-limit limits"},
	"archive":          {Reason: fixed + "no request waits for it"},
	"tracer":           {Reason: fixed + "no request waits for it: when it is full, traces are dropped"},
}

var ofPeer = regexp.MustCompile(`^(?:peer-.+-|peers: ?)(log|control|snapshot)$`)

// Lookup returns the limits of a mailbox. A peer's mailbox has the peer's ID or name in its own, or begins with "peers:"
// as on the page.
func Lookup(name string) (_ Limits, found bool) {
	limits, found := table[ofPeer.ReplaceAllString(name, "peer-ID-$1")]
	return limits, found
}

// Settings returns the tunable settings that size the mailbox, the one for its capacity first.
func (l Limits) Settings() []string {
	return slices.DeleteFunc(append([]string{l.Capacity, l.Bytes}, l.Follows...), func(s string) bool { return s == "" })
}
