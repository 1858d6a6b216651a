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
	Slots [6]Phase
	Used  int
}

// Phase is one interval of a lease request, in times of Clock.
type Phase struct {
	Name     string
	From, To int64
	Taken    int64  // expire: when the stage took the request from its mailbox
	Leader   uint64 // forward
	Lease    int64  // forward: the key of the leader's stamp, or 0 if the leader did not respond
}

// The names of the phases.
const (
	PhaseForward   = "forward"
	PhaseConsensus = "consensus"
	PhaseCatchup   = "catchup"
	PhaseExpire    = "expire"
)

// List returns the phases in their order.
func (p *Phases) List() []Phase {
	if p == nil {
		return nil
	}
	return p.Slots[:p.Used]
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
func (p *Phases) Reset() { p.Used = 0 }

// Forwarded records a round trip to the leader that ends now. lease is the first one in the request, or 0 if the leader
// did not respond.
func (p *Phases) Forwarded(began int64, leader uint64, lease int64) {
	p.add(Phase{Name: PhaseForward, From: began, Leader: leader, Lease: lease})
}

// AwaitedLeader records a pause between two attempts that ends now.
func (p *Phases) AwaitedLeader(began int64) { p.add(Phase{Name: PhaseConsensus, From: began}) }

// CaughtUp records a wait for the apply stage that ends now.
func (p *Phases) CaughtUp(began int64) { p.add(Phase{Name: PhaseCatchup, From: began}) }

func (p *Phases) add(next Phase) {
	if p == nil {
		return
	}
	next.To = Clock()
	if p.Used > 0 && next.Name == PhaseConsensus && p.Slots[p.Used-1].Name == PhaseConsensus {
		p.Slots[p.Used-1].To = next.To
		return
	}
	if p.Used == len(p.Slots) { // the longer of the two oldest phases absorbs the other
		a, b := &p.Slots[0], &p.Slots[1]
		from, to := a.From, b.To
		if b.To-b.From > a.To-a.From {
			*a = *b
		}
		a.From, a.To = from, to
		p.Used = len(slices.Delete(p.Slots[:], 1, 2))
	}
	p.Slots[p.Used] = next
	p.Used++
}

// LastForward returns the last round trip that a leader responded to, or a zero phase.
func (p *Phases) LastForward() (last Phase) {
	for _, x := range p.List() {
		if x.Lease != 0 {
			last = x
		}
	}
	return last
}

// Leases records how the leader serves lease requests. A request of this member's own client is recorded in the Phases
// of its context. Any other is kept by lease ID, for the follower that may ask for it: In to Out is the whole request,
// Write its wait in the expire stage's mailbox and Sync its final wait for apply. A nil Leases keeps nothing. It is
// safe for concurrent use.
type Leases Trail

// Served records that the expire stage has just responded to a request. For a burst, lease is the first one.
func (l *Leases) Served(ctx context.Context, lease, queued, taken int64) {
	if p := PhasesOf(ctx); p != nil {
		p.add(Phase{Name: PhaseExpire, From: queued, Taken: taken})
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

// Find returns the request for a lease that ended closest to a time of Clock. A forwarded request carries no ID.
func (l *Leases) Find(lease, ended int64) (found Stamp) {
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
