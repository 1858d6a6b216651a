// Package gates lists the limits at which work can wait, and where a trace shows each wait.
//
// Most gates are named after their setting. At the others:
//
//   - running-writes, write-responses: writes wait for memory.
//   - share-read-bytes-per-second: reads wait for an admission rule.
//   - prefix-quota: writes near a quota wait for earlier ones.
//   - decompression, password-slots: requests wait for a core.
//   - not-ready: requests wait while the member joins.
//   - no-leader, leader-change: writes wait while no leader is known, or leadership is moving.
//   - membership-change: a change waits for the previous one, or for its check.
//   - membership-sync: entries wait until a membership change is durable.
//   - replicate-intake-bytes, replicate-peers-bytes: senders wait for room in a mailbox.
//   - sealed-buffers: apply waits while the database writer is two buffers behind.
//   - background-io: background jobs wait while they would delay the log.
//   - follower-window: appends wait for a follower that has the maximum of unacknowledged ones.
//   - pending-requests: writes wait beyond 1,048,576 pending ones.
//
// # Adding a gate
//
//  1. Add it to [Table], with the spans that it prolongs or as a step of its own. If it rejects requests, add it to
//     [Refusals].
//  2. In a stage, Set the number of waiting items on a mailbox.Gate, and return that from the stage's Gates. In a
//     handler, call Trip.BeginWait, and register the gate with Metrics.AddGate.
//  3. List it in limits, requestGates or notedGates of server/features/diagnosis/rules, and run the tests that
//     package mailboxes names.
package gates

import "sluice/internal/mailboxes"

// The gates at which a request records its own wait.
const (
	Uploads        = "waiting-bytes-max"
	RunningWrites  = "running-writes"
	Decompression  = "decompression"
	NotReady       = "not-ready"
	WriteResponses = "write-responses"
	PrefixQuota    = "prefix-quota"
	VolumeReserve  = "volume-reserve-bytes"
	ReadBudget     = "read-budget-bytes"
	ReadLimit      = "share-read-bytes-per-second"
	PasswordSlots  = "password-slots"
)

// SealedBuffers is the gate at which apply waits for the database writer.
const SealedBuffers = "sealed-buffers"

// Placement says where a gate's span belongs. The zero value is for a gate at which no request waits.
type Placement struct {
	Step   bool     // the wait is a step of the request, beside the stages, and can be its verdict
	Within []string // otherwise, the spans that the gate prolongs
}

func within(spans ...string) Placement { return Placement{Within: spans} }

var (
	step    = Placement{Step: true}
	propose = within("queue", "propose")
	persist = within(mailboxes.PersistSpans...)
	apply   = within(mailboxes.ApplySpans...)
)

// Table has every gate that a member registers. It is read-only.
var Table = withMailboxes(map[string]Placement{
	Uploads: step, RunningWrites: step, Decompression: step, NotReady: step, WriteResponses: step, PrefixQuota: step,
	VolumeReserve: step,

	ReadBudget: within("admission"), PasswordSlots: within("password"), "pending-requests": within("receive"),

	"no-leader": propose, "raft-uncommitted-bytes": propose, "flight-bytes": propose, "batch-propose": propose,
	"batch-propose-bytes": propose, "membership-change": propose,

	"leader-change": within(mailboxes.ReplicateSpans...), "follower-window": within("quorum"),
	"batch-persist-bytes": persist, "batch-persist-linger": persist, "raft-unsynced-bytes": persist,
	"membership-sync": apply, SealedBuffers: apply,
	"revoke-rate": within("expire"),

	ReadLimit:       {}, // the wait precedes the request's trace
	"background-io": {}, // it delays a request only by closing another gate
})

// withMailboxes adds the gates at the mailboxes' limits.
func withMailboxes(table map[string]Placement) map[string]Placement {
	for box := range mailboxes.All() {
		capacity, bytes, batch := box.Gates()
		for name, spans := range map[string][]string{capacity: box.Delays, bytes: box.Delays, batch: box.BatchDelays} {
			if _, placed := table[name]; name != "" && !placed {
				table[name] = within(spans...)
			}
		}
	}
	return table
}
