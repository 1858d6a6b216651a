package replicate

import (
	"math"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/tracker"
)

// Retention bounds the entries that stay readable in the WAL after they have left memory.
type Retention struct {
	// SnapshotBytes (64 MiB) is the size of a log from which a snapshot is the cheaper way to catch up.
	SnapshotBytes int64
	// KeptBytes is how much of the log the WAL keeps anyway.
	KeptBytes int64
	// RoomBytes is how much of the log its volume can hold without taking space from anything else.
	RoomBytes int64
	// VoterDown says that another voter is not connected.
	VoterDown bool
}

const (
	// TransferFactor times SnapshotBytes bounds the log that is kept during a transfer. A follower that falls so far
	// behind while it takes one snapshot is slower than the writes.
	TransferFactor = 4
	// unmeasuredBytesMax bounds it too, unless the volume is known to have room for more.
	unmeasuredBytesMax = 4 << 30
	// returnElections is the number of election timeouts in which a voter that has connected shows how far its log goes.
	returnElections = 10
)

// watchOutage is called once per tick. An outage lasts while some voter is down, and until it has had time to show
// where its log ends.
func (c *core) watchOutage() {
	c.outageTicks = max(c.outageTicks-1, 0)
	if c.set.Retention.VoterDown {
		c.outageTicks = returnElections * c.set.ElectionTicks
	}
}

// trimPast gives up the oldest entries of the past; see "The log" in the package comment.
func (c *core) trimPast() {
	p, r, needed := &c.log.past, c.set.Retention, c.needed()
	p.forget(math.MaxUint64, min(TransferFactor*r.SnapshotBytes, max(r.RoomBytes, unmeasuredBytesMax)))
	if c.single || c.set.CatchUpEntries < catchUpEntriesDefault {
		p.forget(needed, 0)
		return
	}
	if c.log.applied > c.set.CatchUpEntries { // a member with an empty log gets a snapshot
		p.forget(min(needed, 2), 0)
	}
	p.forget(needed, min(r.SnapshotBytes, max(r.KeptBytes, r.RoomBytes))-c.log.bytes)
	if c.outageTicks == 0 { // only the leader knows what an absent voter lacks, and it may not lead for long
		p.forget(min(needed, c.lackedByFollowers(math.MaxInt)), r.KeptBytes-c.log.bytes)
	}
}

// lackedByFollowers returns the first entry of the log that a follower lacks, as far as the leader knows. It
// leaves out those that have been silent for more than silentTicks. A follower lacks the entries after its snapshot
// too.
func (c *core) lackedByFollowers(silentTicks int) uint64 {
	first, floor := uint64(math.MaxUint64), c.log.past.index
	if !c.standing.Leading {
		return first
	}
	c.node.WithProgress(func(id uint64, _ raft.ProgressType, pr tracker.Progress) {
		switch {
		case id == c.set.ID, c.ticks-max(c.heardAt[id], c.ledAt) > silentTicks && c.sending[id] == nil:
		case pr.State == tracker.StateSnapshot:
			if pr.PendingSnapshot >= floor && c.sending[id] != nil {
				first = min(first, pr.PendingSnapshot+1)
			}
		case pr.Match >= floor:
			first = min(first, pr.Match+1)
		case pr.Next > floor: // on probation: its answer will tell
			first = min(first, pr.Next)
		}
	})
	return first
}

// needed returns the first entry that a leader keeps even if a snapshot would be cheaper: for a follower that responds
// and lags by at most CatchUpEntries, or to follow a snapshot that is on its way, offered or wanted.
func (c *core) needed() uint64 {
	if !c.standing.Leading || c.single {
		return math.MaxUint64
	}
	silentTicks := returnElections * c.set.ElectionTicks
	if c.set.CatchUpEntries < catchUpEntriesDefault { // nothing else is kept for an absent member
		silentTicks = math.MaxInt
	}
	need := c.lackedByFollowers(silentTicks)
	if applied, catchUp := c.log.applied, c.set.CatchUpEntries; len(c.sending) == 0 && applied > catchUp {
		need = max(need, applied-catchUp+1)
	}
	if at := c.log.offer.GetMetadata().GetIndex(); at != 0 {
		need = min(need, at+1)
	}
	if c.wantedFor > 0 {
		need = min(need, c.wantedAt+1)
	}
	return need
}
