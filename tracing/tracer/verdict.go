package tracer

import (
	"cmp"
	"math"
	"slices"
	"time"

	"sluice/tracing"
)

// Values of Record.Blame for a request that was slow because of password hashing or CPU starvation.
const (
	VerdictPassword  = "password"  // hashing or checking a password, or waiting for a turn to do so
	VerdictCPU       = "cpu"       // scheduler delay: the member was runnable and had no core
	VerdictThrottled = "throttled" // the member's cgroup had used up its CPU quota
	VerdictGC        = "gc"        // garbage collection
)

// evidence is all that is known about one request when its verdict is made.
type evidence struct {
	trip   *tracing.Trip
	own    Story   // of this member
	others []Story // of those members that have answered
	self   uint64
	peers  int           // the number of other members
	leader uint64        // as this member knows it now, 0 for none
	beat   time.Duration // between a leader's heartbeats, which followers answer
	wall   int64         // what to add to a time of Clock to get wall-clock time
	catch  Story         // of this member, about the entry at the read index; its Append.Out is 0 if there was no wait

	starved map[uint64]starvedPeer // by their latest responses
	foreign []uint64               // the members that are not known to run Sluice

	leaderless    bool           // the term or the leader changed during the request, or there was no leader
	heldBack      []gateInterval // see Trails
	databaseWaits []gateInterval // of this member's apply stage
}

// culprit is a stage, or a reason why another member was late, and the member that it is about; 0: it is not known.
type culprit struct {
	word  string
	where uint64
}

// other returns the story of a member, nil if it has none to tell.
func (e *evidence) other(id uint64) *Story {
	if id == e.self {
		return &e.own
	}
	for i := range e.others {
		if e.others[i].Member == id {
			return &e.others[i]
		}
	}
	return nil
}

// leading returns the story of the member in whose log the entry began, nil if it is not known.
func (e *evidence) leading() *Story {
	if e.own.Leads() {
		return &e.own
	}
	for i := range e.others {
		if e.others[i].Leads() && e.others[i].Append.Term == e.own.Append.Term {
			return &e.others[i]
		}
	}
	return nil
}

// verdict weighs the pieces of a request's way, and says who has cost it the most, and what each has.
func (e *evidence) verdict(pieces []piece) (most culprit, costs map[culprit]time.Duration) {
	costs = make(map[culprit]time.Duration, len(pieces))
	floodRate, flooded := e.flood(pieces)
	for _, p := range e.withoutOverlappedSync(pieces) {
		c := e.blame(p)
		if !e.alwaysSlow(p, c) {
			c = e.unlessBarelyRunning(p, e.unlessBacklog(e.unlessStarved(p, e.unlessPaused(p, c))))
		}
		c = e.unlessLeaderless(p, e.unlessFanningOut(unlessFlooded(e.unlessBehindJob(p, c), floodRate, flooded)))
		costs[c] += time.Duration(p.to - p.from)
		if costs[c] > costs[most] {
			most = c
		}
	}
	return most, costs
}

// withoutOverlappedSync counts this member's sync as a wait for the quorum if that came clearly later. A faster disk
// here would not have helped.
func (e *evidence) withoutOverlappedSync(pieces []piece) []piece {
	last := slices.IndexFunc(pieces, func(p piece) bool { return p.name == partQuorum })
	first := last
	for first > 0 && slices.Contains([]string{partPersist, partWrite, partFsync}, pieces[first-1].name) {
		first--
	}
	if first == last {
		return pieces
	}
	quorum, synced := pieces[last], pieces[last].from
	quorum.from = pieces[first].from
	if whole := quorum.to - quorum.from; 5*(quorum.to-synced) < whole || 5*(synced-quorum.from) < whole {
		return pieces
	}
	return slices.Concat(pieces[:first], []piece{quorum}, pieces[last+1:])
}

// unlessBehindJob replaces a disk as the culprit with the background job that kept it busy.
func (e *evidence) unlessBehindJob(p piece, c culprit) culprit {
	s := e.other(c.where)
	if p.name == partCatchup {
		s = &e.catch
	}
	// A peer's word must not become a metric label.
	if (c.word == partFsync || c.word == partWrite) && s != nil && s.job.Known() {
		c.word = string(s.job)
	}
	return c
}

func (e *evidence) blame(p piece) culprit {
	if e.waitsForOwnDisk(p) || e.waitsForDatabase(p) {
		return culprit{partFsync, e.self}
	}
	switch p.name {
	case partForward:
		if e.trip.Phases != nil {
			return e.leaseForwarded(p)
		}
		return e.forwarded(p)
	case partQuorum:
		return e.quorum()
	case partBarrier:
		return e.barrier(p)
	case partCatchup:
		return e.catchup(p)
	}
	return culprit{p.name, e.self}
}

// forwarded says why a proposal came back late from the leader that it was sent to.
func (e *evidence) forwarded(p piece) culprit {
	leader := e.leading()
	switch {
	case leader == nil:
		return culprit{partForward, p.stamp.Peer}
	case 2*leader.paused(leader.Append.In-(p.to-p.from), leader.Append.Out) >= p.to-p.from:
		return culprit{blameLeader, leader.Member}
	case 2*(leader.Append.Out-leader.Append.In) >= p.to-p.from:
		return culprit{partReplicate, leader.Member}
	}
	return culprit{blameNetwork, leader.Member}
}

// quorum says why the entry, which was durable here, was committed late.
func (e *evidence) quorum() culprit {
	if e.own.Commit.Last == 0 { // it is still not committed
		for i := range e.others {
			if s := &e.others[i]; s.Append.Out != 0 && s.Persist.Out == 0 {
				return culprit{partFsync, s.Member}
			}
		}
	}
	leader := e.leading()
	switch {
	case leader == nil:
		return culprit{partQuorum, e.own.Append.Peer}
	case leader == &e.own:
		return e.late(leader)
	case e.own.announced() && 2*(leader.Persist.Out-leader.Append.Out) >= e.own.Commit.Out-e.own.Append.Out:
		return culprit{leader.slowest(), leader.Member}
	case e.own.announced():
		return culprit{blameNetwork, leader.Member}
	case leader.Commit.Out == 0:
		return culprit{partQuorum, leader.Member}
	case 2*(leader.Commit.Out-leader.Append.Out) < e.own.Commit.Out-e.own.Append.Out:
		return culprit{blameNetwork, leader.Member} // it knew early, and told late
	}
	return e.late(leader)
}

// slack is how much after a commit the message that brought it about may be stamped.
const slack = int64(time.Millisecond)

// late finds the member whose storing made the leader's entry committed, and says why that came when it did.
func (e *evidence) late(leader *Story) culprit {
	own := leader.Persist.Out
	if leader == &e.own || own > leader.Commit.Out+slack {
		own = 0 // its own disk is a part of its own
	}
	var last tracing.Stamp
	for _, ack := range leader.Acks {
		if ack.Out <= leader.Commit.Out+slack && (last.Out == 0 || ack.Out > last.Out) {
			last = ack
		}
	}
	switch {
	case last.Out == 0 && own == 0:
		return culprit{partQuorum, 0}
	case own != 0 && (last.Out == 0 || own > last.Out):
		return culprit{leader.slowest(), leader.Member}
	}
	wait := last.Out - leader.Append.Out
	follower := e.other(last.Peer)
	if follower == nil || follower.Persist.Out == 0 {
		// etcd is also silent while it syncs.
		s := silence(last, leader.Append.Out)
		if 2*s >= wait && s >= 2*int64(e.beat) && !slices.Contains(e.foreign, last.Peer) {
			return culprit{blameFollower, last.Peer}
		}
		return culprit{partQuorum, last.Peer}
	}
	began := follower.Persist.In
	if follower.Append.Out != 0 {
		began = follower.Append.In
	}
	s, enough := follower.paused(began-wait, follower.Persist.Out), int64(0)
	if !follower.Felt { // then a network that has just become slow looks the same
		s, enough = silence(last, leader.Append.Out), 2*int64(e.beat)
	}
	if 2*s >= wait && s >= enough {
		return culprit{blameFollower, last.Peer}
	}
	if 2*(follower.Persist.Out-began) >= wait {
		return culprit{follower.slowest(), last.Peer}
	}
	if last.Peer == e.self { // name the link's other end
		return culprit{blameNetwork, leader.Member}
	}
	return culprit{blameNetwork, last.Peer}
}

// silence is the longest time between since and an ack in which nothing came from the follower, as far as it is known.
func silence(ack tracing.Stamp, since int64) int64 {
	begin, end := ack.In, ack.Out
	if ack.Write > 0 {
		end = ack.Out - int64(ack.Sync)
		begin = end - int64(ack.Write)
	} else if ack.In == 0 {
		return 0
	}
	return max(min(end, ack.Out)-max(begin, since), 0)
}

// slowest is the longest part of making the entry durable.
func (s *Story) slowest() string {
	c := course{at: s.Persist.In, end: s.Persist.Out}
	if s.Append.Out != 0 {
		c.at = min(s.Append.Out, s.Persist.In)
	}
	c.stored(s)
	return longest(c.pieces, partPersist)
}

// longest is the name under which the most time was spent, none if there are no pieces.
func longest(pieces []piece, none string) string {
	costs, most := map[string]int64{}, int64(0)
	for _, p := range pieces {
		if costs[p.name] += p.to - p.from; costs[p.name] > most {
			none, most = p.name, costs[p.name]
		}
	}
	return none
}

// barrier says why it took long to learn that the leader leads.
func (e *evidence) barrier(p piece) culprit {
	whole, round := p.to-p.from, e.own.Round
	if 2*int64(round.Sync) >= whole { // its index was not committed yet
		return e.catchup(p)
	}
	if round.Out != 0 && 3*(round.Out-round.In) < whole { // a read also waits for the round before its own
		return culprit{partBarrier, e.self} // it waited here to take part in a round
	}
	if e.leader == e.self {
		if round.Out == 0 {
			return culprit{partBarrier, e.self}
		}
		return e.heartbeats(p)
	}
	leader := e.other(e.leader)
	switch {
	case leader == nil || leader.Round.Out == 0:
		return culprit{partBarrier, e.leader}
	case 2*int64(leader.Round.Sync) >= whole:
		return culprit{partQuorum, e.leader}
	case 2*(leader.Round.Out-leader.Round.In) >= whole:
		return e.heartbeats(p)
	}
	return culprit{blameNetwork, e.leader}
}

// heartbeats says why the followers confirmed a read round late. That needs no disk, so if enough of them were running,
// the time passed on the leader's links.
func (e *evidence) heartbeats(p piece) culprit {
	running, c := 1, culprit{partQuorum, e.leader}
	for i := range e.others {
		s := &e.others[i]
		if offset := e.offset(s); 2*s.paused(p.from+offset, p.to+offset) >= p.to-p.from {
			c = culprit{blameFollower, s.Member}
		} else if s.Felt {
			running++
		}
	}
	if e.peers > 0 && running > (e.peers+1)/2 {
		return culprit{blameNetwork, e.leader}
	}
	if c.word == partQuorum && len(e.foreign) > e.peers/2 { // the quorum needs one of these
		ack := func(id uint64) int64 { return cmp.Or(e.floor(piece{}, culprit{blameNetwork, id}), math.MaxInt64) }
		byAck := slices.SortedStableFunc(slices.Values(e.foreign),
			func(a, b uint64) int { return cmp.Compare(ack(a), ack(b)) })
		c.where = byAck[len(byAck)-e.peers/2-1]
	}
	return c
}

// catchup says what this member was doing while its view was behind the read index.
func (e *evidence) catchup(p piece) culprit {
	s := &e.catch
	if e.trip.Phases != nil && (s.diskBound || e.own.syncsExplain(p.to-p.from)) {
		return culprit{partFsync, e.self}
	}
	if s.Append.Out == 0 || s.Apply.Out == 0 {
		return culprit{partCatchup, e.self}
	}
	c := course{at: p.from, end: p.to}
	c.to(s.heldUntil(), partReplicate, s.Append)
	c.replicated(s)
	return culprit{longest(c.pieces, partCatchup), e.self}
}
