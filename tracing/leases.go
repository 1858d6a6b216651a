package tracing

import (
	"context"
	"math"
	"slices"
	"time"
)

// Phases lists what a lease request waited for. It is a list because the request is repeated until a leader serves it.
// It belongs to the request's goroutine and has a fixed size. A nil Phases records nothing.
type Phases struct {
	list [6]phase
	n    int
}

// phase is one interval of a lease request, in times of Clock.
type phase struct {
	name     string
	from, to int64
	taken    int64  // expire: when the stage took the request from its mailbox
	leader   uint64 // forward
	lease    int64  // forward: the key of the leader's stamp, or 0 if the leader did not respond
}

type phasesKey struct{}

// WithPhases returns a context whose lease requests are recorded in p.
func WithPhases(ctx context.Context, p *Phases) context.Context {
	return context.WithValue(ctx, phasesKey{}, p)
}

// PhasesOf returns the Phases of ctx, or nil.
func PhasesOf(ctx context.Context) *Phases {
	p, _ := ctx.Value(phasesKey{}).(*Phases)
	return p
}

// Reset prepares p for the next request.
func (p *Phases) Reset() { p.n = 0 }

// Forwarded records a round trip to the leader that ends now. lease is the first one in the request, or 0 if the leader
// did not respond.
func (p *Phases) Forwarded(began int64, leader uint64, lease int64) {
	p.add(phase{name: partForward, from: began, leader: leader, lease: lease})
}

// AwaitedLeader records a pause between two attempts that ends now.
func (p *Phases) AwaitedLeader(began int64) { p.add(phase{name: partConsensus, from: began}) }

// CaughtUp records a wait for the apply stage that ends now.
func (p *Phases) CaughtUp(began int64) { p.add(phase{name: partCatchup, from: began}) }

func (p *Phases) add(next phase) {
	if p == nil {
		return
	}
	next.to = Clock()
	if p.n > 0 && next.name == partConsensus && p.list[p.n-1].name == partConsensus {
		p.list[p.n-1].to = next.to
		return
	}
	if p.n == len(p.list) { // the longer of the two oldest phases absorbs the other
		a, b := &p.list[0], &p.list[1]
		from, to := a.from, b.to
		if b.to-b.from > a.to-a.from {
			*a = *b
		}
		a.from, a.to = from, to
		p.n = len(slices.Delete(p.list[:], 1, 2))
	}
	p.list[p.n] = next
	p.n++
}

// lastForward returns the last round trip that a leader responded to, or a zero phase.
func (p *Phases) lastForward() (last phase) {
	if p != nil {
		for _, x := range p.list[:p.n] {
			if x.lease != 0 {
				last = x
			}
		}
	}
	return last
}

// phases cuts a lease request into pieces. The time between two phases counts towards the later one.
func (c *course) phases(p *Phases) {
	c.to(p.list[0].from, partReceive, Stamp{})
	for _, x := range p.list[:p.n] {
		if to := min(x.to, c.end); to > c.at {
			c.pieces = append(c.pieces, piece{name: x.name, from: c.at, to: to, stamp: Stamp{In: x.taken, Peer: x.leader}})
			c.at = to
		}
	}
	c.rest(partReply)
}

// Leases records how the leader serves lease requests. A request of this member's own client is recorded in the Phases
// of its context. Any other is kept by lease ID, for the follower that may ask for it: In to Out is the whole request,
// Write its wait in the expire stage's mailbox and Sync its final wait for apply. A nil Leases keeps nothing. It is
// safe for concurrent use.
type Leases Trail

// Served records that the expire stage has just responded to a request. For a burst, lease is the first one.
func (l *Leases) Served(ctx context.Context, lease, queued, taken int64) {
	if p := PhasesOf(ctx); p != nil {
		p.add(phase{name: partExpire, from: queued, taken: taken})
		return
	}
	id, wait := uint64(lease), time.Duration(max(taken-queued, 0))
	(*Trail)(l).Record(Stamp{First: id, Last: id, In: queued, Out: Clock(), Write: wait})
}

// CaughtUp records that the response to a served request has waited for the apply stage until now.
func (l *Leases) CaughtUp(ctx context.Context, lease, began int64) {
	if p := PhasesOf(ctx); p != nil {
		p.CaughtUp(began)
	} else if st, ok := (*Trail)(l).Find(uint64(lease)); ok {
		st.In, st.Out = min(st.In, began), Clock() // a query waits before it is served
		st.Sync = time.Duration(st.Out - began)
		(*Trail)(l).Record(st)
	}
}

// find returns the request for a lease that ended closest to a time of Clock. A forwarded request carries no ID.
func (l *Leases) find(lease, ended int64) (found Stamp) {
	if lease == 0 {
		return found
	}
	closest := int64(math.MaxInt64)
	(*Trail)(l).Each(uint64(lease), func(st Stamp) bool {
		if distance := max(st.Out-ended, ended-st.Out); distance < closest {
			found, closest = st, distance
		}
		return st.Out > ended // older ones are further away
	})
	return found
}

// leaseForwarded says why the leader responded late to a lease request.
func (e *evidence) leaseForwarded(p piece) culprit {
	leader, took := e.other(p.stamp.Peer), p.to-p.from
	if leader == nil || leader.lease.Out == 0 || p.to != e.trip.Phases.lastForward().to {
		return culprit{partForward, p.stamp.Peer}
	}
	switch st := leader.lease; {
	case 2*leader.paused(st.Out-took, st.Out) >= took:
		return culprit{blameLeader, leader.Member}
	case leader.syncsExplain(took), leader.diskBound && 3*int64(st.Sync) > took:
		return culprit{partFsync, leader.Member}
	case 2*(st.Out-st.In) < took:
		return culprit{blameNetwork, leader.Member}
	case 2*int64(st.Sync) > st.Out-st.In:
		return culprit{partCatchup, leader.Member}
	}
	return culprit{partExpire, leader.Member}
}

// syncsExplain reports whether a member's disk accounts for the time of a lease request. Such a request waits until the
// member has stored and applied the committed entries, and can queue behind others that do.
func (s *Story) syncsExplain(took int64) bool {
	return s.floors != nil && s.floors.Sync >= int64(tickLateMin) && 4*s.floors.Sync >= took
}

// findDiskWait notes whether writes to the log took most of an interval, and the background job that delayed them.
func (s *Story) findDiskWait(local *Home, from, to int64) {
	if from == to {
		return
	}
	var busy int64
	local.Trails.Persist.backward(func(st *Stamp) bool {
		if took := st.Write + st.Sync; took >= tickLateMin {
			busy += max(min(st.Out, to)-max(st.Out-int64(took), from), 0)
		}
		return st.Out > from
	})
	s.diskBound = 2*busy > to-from
	if s.diskBound {
		s.job = local.Pacer.Behind(from, to)
	}
}
