// Package stamp holds the per-batch timing records from which both stage metrics and spans are derived.
package stamp

import "time"

// Stamp records one batch's passage through a stage. Times are nanoseconds of tracing.Clock.
type Stamp struct {
	Term        uint64 // term of the last entry; 0 for a batch without entries
	First, Last uint64 // inclusive range of log indexes; 0 for a batch without entries
	In, Out     int64  // when the stage received the batch and passed it on
	Depth       int32  // mailbox depth on receipt, including the batch
	Count       int32  // requests or entries in the batch
	Bytes       int64
	Write, Sync time.Duration // time that persist or the backend spent writing and syncing
	Peer        uint64        // the peer involved; see tracing.Trails
	Heartbeat   uint64        // for a leader's read round, the number within Term of the heartbeat that confirms it
}
