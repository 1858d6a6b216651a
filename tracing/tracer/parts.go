package tracer

import "sluice/tracing"

// The names of the parts of a request's way, in its order, and what to blame besides.
const (
	partReceive   = "receive"   // until it has its place in a queue
	partQueue     = "queue"     // waits for propose
	partPropose   = "propose"   // is encoded, with the others of its batch
	partForward   = "forward"   // goes to the leader, and comes back as an entry
	partReplicate = "replicate" // enters this member's log
	partPersist   = "persist"   // waits for the log's disk, and all of persist that is not the next two
	partWrite     = "write"
	partFsync     = "fsync" // of its own batch, or of those before
	partQuorum    = "quorum"
	partCommit    = "commit" // committed, waits for apply
	partApply     = "apply"  // is applied, or waits for what is applied before
	partReply     = "reply"
	// partConsensus is all between propose and reply that cannot be told apart: stamps are gone, or no leader took it.
	partConsensus = "consensus"

	partBarrier   = "barrier" // of a read: is it still the leader?
	partCatchup   = "catchup" // the view is behind the read index
	partAdmission = "admission"
	partRead      = "read"
	partExpire    = "expire" // of a lease request: in the expire stage or its mailbox
	// partCompaction is the wait of a physical compaction for the background job of that name.
	partCompaction = "compaction"
	// partHandler is a request that no stage has to do with.
	partHandler = "handler"

	blameNetwork  = "network"
	blameFollower = "follower"
	blameLeader   = "leader"
)

// piece is one part of a way, from one time of Clock to another.
type piece struct {
	name       string
	from, to   int64
	stamp      tracing.Stamp // of the batch it was worked on in, if one did
	unfinished bool          // the request or the trace ended during it
	gate       bool          // it is a wait at the gate of this name
}

// course cuts the time from a beginning to an end into pieces that follow on each other.
type course struct {
	at, end int64
	hole    bool // a time on the way is not known
	pieces  []piece
}

// to ends the piece called name at t. A t that is not known (0) leaves a hole: what follows it up to the next known
// time is one piece, of which nothing finer can be said.
func (c *course) to(t int64, name string, st tracing.Stamp) {
	if t == 0 {
		c.hole = true
		return
	}
	if c.hole {
		name, st, c.hole = partConsensus, tracing.Stamp{}, false
	}
	t = min(max(t, c.at), c.end)
	if t == c.at {
		return
	}
	if n := len(c.pieces); n > 0 && c.pieces[n-1].name == name {
		c.pieces[n-1].to = t
		if st.Out != 0 {
			c.pieces[n-1].stamp = st
		}
	} else {
		c.pieces = append(c.pieces, piece{name: name, from: c.at, to: t, stamp: st})
	}
	c.at = t
}

// rest ends the way in the piece called name.
func (c *course) rest(name string) { c.to(c.end, name, tracing.Stamp{}) }

// interrupt marks the piece in which the request was stuck.
func (c *course) interrupt() {
	for i := len(c.pieces) - 1; i >= 0; i-- {
		if p := &c.pieces[i]; p.name != partReply {
			p.unfinished = true
			return
		}
	}
}

// behind goes on to t, which st has had to wait for: what batches before it, the nearest first, did meanwhile from
// begin to end is one piece, all else of it another.
func (c *course) behind(
	t int64, before []tracing.Stamp, work, wait string, st tracing.Stamp, busy func(tracing.Stamp) (begin, end int64),
) {
	if c.hole || t == 0 {
		c.to(t, wait, st)
		return
	}
	for i := len(before) - 1; i >= 0; i-- {
		begin, end := busy(before[i])
		if end > c.at && begin < t {
			c.to(begin, wait, st)
			c.to(min(end, t), work, before[i])
		}
	}
	c.to(t, wait, st)
}

// syncing is when a batch of persist was syncing: the last that it does.
func syncing(st tracing.Stamp) (begin, end int64) {
	return st.Out - min(max(int64(st.Sync), 0), st.Out-st.In), st.Out
}

func whole(st tracing.Stamp) (begin, end int64) { return st.In, st.Out }

// stored goes on until the entry is durable on this member.
func (c *course) stored(s *Story) {
	p := s.Persist
	if p.Out == 0 {
		c.to(0, partPersist, p)
		return
	}
	c.behind(p.In, s.unavoidableSyncs(), partFsync, partPersist, p, syncing)
	begin, _ := syncing(p)
	c.to(begin-min(max(int64(p.Write), 0), begin-p.In), partPersist, p)
	c.to(begin, partWrite, p)
	c.to(p.Out, partFsync, p)
}

// replicated goes on from where the entry is in this member's log until its results are handed on.
func (c *course) replicated(s *Story) {
	switch {
	case s.syncedLate():
		c.to(s.Commit.Out, partQuorum, tracing.Stamp{})
		c.to(s.applicable(), partFsync, tracing.Stamp{}) // of earlier batches
	case s.Persist.Out == 0: // it is not known whether the disk or the quorum came last
		c.stored(s)
	default:
		c.stored(s)
		c.to(s.Commit.Out, partQuorum, tracing.Stamp{}) // a commit before the entry is durable here adds nothing
	}
	if s.Apply.Out == 0 {
		c.to(0, partApply, tracing.Stamp{})
		return
	}
	c.behind(s.Apply.In, s.Applied, partApply, partCommit, s.Apply, whole)
	c.to(s.Apply.Out, partApply, s.Apply)
}

// way cuts the time of a trip into pieces: from Arrived to Ended, without a gap.
func way(trip *tracing.Trip, own *Story) []piece { return appendWay(make([]piece, 0, 12), trip, own) }

// appendWay is way with an empty buffer for the result.
func appendWay(buffer []piece, trip *tracing.Trip, own *Story) []piece {
	if trip.Waits {
		return buffer
	}
	c := course{at: trip.Arrived, end: max(trip.Ended, trip.Arrived), pieces: buffer}
	switch {
	case len(trip.Phases.List()) > 0:
		c.phases(trip.Phases)
	case trip.Joined != 0 && !c.barrier(trip):
	case trip.Hashing != 0:
		c.to(trip.Hashing, partReceive, tracing.Stamp{})
		c.to(max(trip.Hashed, trip.Hashing), VerdictPassword, tracing.Stamp{})
		if trip.Queued != 0 {
			c.proposal(trip, own)
		} else {
			c.rest(partReply)
		}
	case trip.Queued != 0:
		c.proposal(trip, own)
	case trip.Admitted != 0 || trip.Read != 0 || trip.Published != 0:
		c.unnoticed(trip)
		c.to(trip.Admitted, partAdmission, tracing.Stamp{})
		c.hole = false // small answers need no admission
		if trip.Read != 0 {
			c.to(trip.Read, partRead, tracing.Stamp{})
			c.rest(partReply)
		} else {
			c.rest(partRead)
		}
	case trip.Code == 0:
		c.unnoticed(trip)
		c.rest(partHandler)
	default:
		c.rest(partReceive)
	}
	c.cutWaits(trip)
	if trip.Interrupted() {
		c.interrupt()
	}
	return c.pieces
}

// unnoticed adds the time before the member read a request that otherwise has no receive step.
func (c *course) unnoticed(trip *tracing.Trip) {
	if trip.Noticed != 0 {
		c.to(trip.Noticed, partReceive, tracing.Stamp{})
	}
}

// barrier goes on until the read may look at a view; false is a request that came no further.
func (c *course) barrier(trip *tracing.Trip) bool {
	c.to(trip.Joined, partReceive, tracing.Stamp{})
	if trip.Confirmed == 0 {
		c.rest(partBarrier)
		return false
	}
	c.to(trip.Confirmed, partBarrier, tracing.Stamp{})
	if trip.Published == 0 {
		c.rest(partCatchup)
		return false
	}
	c.to(trip.Published, partCatchup, tracing.Stamp{})
	return true
}

// proposal goes all the way of a request that was queued.
func (c *course) proposal(trip *tracing.Trip, own *Story) {
	c.to(trip.Queued, partReceive, tracing.Stamp{})
	if trip.Taken == 0 {
		c.rest(partQueue)
		return
	}
	c.to(trip.Taken, partQueue, tracing.Stamp{Depth: trip.Depth})
	if trip.Handed == 0 {
		c.rest(partPropose)
		return
	}
	c.to(trip.Handed, partPropose, tracing.Stamp{})
	if trip.Unappended && trip.Leader != 0 {
		c.to(trip.Done, partForward, tracing.Stamp{Peer: trip.Leader})
	} else if trip.Unappended {
		c.to(trip.Done, partReplicate, tracing.Stamp{})
	}
	if trip.Done == 0 || trip.Index == 0 { // no outcome, or none that came from the log
		c.to(trip.Done, partConsensus, tracing.Stamp{})
		c.hole = false
		if trip.Done == 0 {
			c.rest(partConsensus)
		}
		c.rest(partReply)
		return
	}
	end := c.end
	c.end = min(max(trip.Done, c.at), end) // however late stamps say it was
	if own.Append.Out != 0 && own.Append.Peer != 0 {
		c.to(own.Append.In, partForward, tracing.Stamp{Peer: own.Append.Peer})
	}
	c.to(own.handedOver(), partReplicate, own.Append)
	c.replicated(own)
	c.rest(partReply)
	c.end = end
	if trip.Compacted != 0 {
		c.to(trip.Compacted, partCompaction, tracing.Stamp{})
	}
	c.rest(partReply)
}
