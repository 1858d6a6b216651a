package tracer

import "sluice/tracing"

// The names of spans that are no parts.
const (
	spanRound     = "round"     // of a read: from asking for its index until that came
	spanHeartbeat = "heartbeat" // of a read: a follower confirms that its leader leads
	spanLeader    = "leader"    // all that the leader did for another member's request
	spanFollower  = "follower"  // the same of a follower
	spanFlush     = "flush"
	spanEntry     = "entry" // of a flush: one of the requests in it
	spanWatch     = "watch"
	spanSent      = "sent"
	spanExpire    = "expire" // of a revocation: from when the lease ran out until the revocation left

	spanReplication   = tracing.SpanReplication // the parent of the other members' parts
	spanReplicateWait = "replicate-wait"        // in the replicate stage's mailbox
	spanPersistWait   = "persist-wait"          // in the persist stage's mailbox
	spanExpireWait    = "expire-wait"           // in the expire stage's mailbox
)
