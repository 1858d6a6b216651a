package expire

import (
	"errors"
	"sync/atomic"
)

var (
	// ErrNotFound: the lease does not exist, or was revoked.
	ErrNotFound = errors.New("expire: lease not found")
	// ErrNotPrimary: this member does not lead, or cannot confirm that it does.
	ErrNotPrimary = errors.New("expire: not the primary lessor")
	// ErrStopped: the stage has ended.
	ErrStopped = errors.New("expire: stopped")
)

// ChangeKind says what happened to a lease, or to this member.
type ChangeKind uint8

const (
	Reset        ChangeKind = iota // forget all leases: what follows is the whole list
	Granted                        // ID, TTL, Remaining
	Revoked                        // ID
	Checkpointed                   // ID, Remaining
	Leading                        // Leads, Term, PreviousTerm
)

// Change is one change that apply has made, in log order.
type Change struct {
	Kind      ChangeKind
	ID        int64
	TTL       int64 // seconds, as granted
	Remaining int64 // of the last checkpoint; 0: the whole TTL
	Leads     bool  // this member leads in Term
	Term      uint64
	// PreviousTerm is that of the log entry before the first one of Term. With 0, no default checkpoint is trusted.
	PreviousTerm uint64
}

// Checkpoint is the remaining TTL of a lease, for a leader to come. Remaining 0 takes the last one back.
type Checkpoint struct {
	ID        int64
	Remaining int64 // seconds, or negative for a default checkpoint, which other programs ignore
}

// Inbound is what the stage's mailbox carries. The methods of Stage make all of its kinds.
type Inbound interface{ inbound() }

type changesMsg struct{ changes []Change }

type renewMsg struct {
	id    int64
	reply *reply
}

type burstMsg struct {
	ids   []int64
	reply *reply
}

type timeToLiveMsg struct {
	id    int64
	reply *reply
}

type listMsg struct{ reply *reply }

// confirmedMsg is the outcome of a read barrier that began at began.
type confirmedMsg struct {
	began int64
	ok    bool
}

// rateMsg is a new revocation rate.
type rateMsg struct{ perSecond int64 }

func (rateMsg) inbound()       {}
func (changesMsg) inbound()    {}
func (renewMsg) inbound()      {}
func (burstMsg) inbound()      {}
func (timeToLiveMsg) inbound() {}
func (listMsg) inbound()       {}
func (confirmedMsg) inbound()  {}

// reply is where the answer to a question goes. Its channel has room for one, so answering never waits.
type reply struct {
	ch    chan answer
	gone  atomic.Bool // set by a caller that no longer waits; read by the stage to forget it
	taken int64       // when the stage took the request from its mailbox; read after the response
}

// answer is what a question got, as far as it asked for it.
type answer struct {
	granted, remaining int64   // seconds
	ttls               []int64 // seconds
	leases             []remaining
	err                error
	taken              int64 // copied from the reply
}

// remaining is a lease and when it runs out.
type remaining struct{ id, expiry int64 }
