// Package writebudget bounds the memory of the responses of writes.
//
// A small transaction can read large values, and so can a put or delete with prev_kv. Apply builds the response and
// cannot wait for memory, so such a write reserves its size before it is proposed. The size is estimated from the
// current state, for the larger branch: concurrent writes may change the outcome of the compares.
//
// This budget is separate from that of reads. Otherwise writes would wait for slow lists, and serializable reads for
// writes that lack a quorum.
package writebudget

import (
	"context"
	"time"

	"google.golang.org/grpc/mem"

	"sluice/internal/gates"
	"sluice/server/conn/clientconn"
	"sluice/server/rpc/response"
	"sluice/stages/apply"
	"sluice/stages/courtesy"
	"sluice/stages/propose"
	"sluice/stages/wire"
)

const (
	// smallBytesMax is the largest response that needs no grant. The limit on running writes covers it.
	smallBytesMax = 16 << 10
	// budgetDivisor and ceilingDivisor give the two limits of a response.Budget from the largest response.
	budgetDivisor, ceilingDivisor = 4, 2
	// connectionDivisor gives the part of the largest response that one connection may reserve or have unsent.
	connectionDivisor = 16
	// holdDivisor gives the time for which an unread response counts, from the stall timeout of reads.
	holdDivisor = 12
)

// Member has the state from which responses are estimated.
type Member interface {
	View() *apply.View
	AppliedIndex() uint64
}

// Budget admits writes by the size of their responses.
type Budget struct {
	*response.Budget
	responseBytesMax int64
	hold, timeout    time.Duration
	member           Member
	pool             mem.BufferPool
	accounts         accounts
}

// New returns the budget for a member whose largest response has responseBytesMax bytes. If no memory limit has
// lowered that, the budget admits everything. timeout is the member's request timeout.
func New(responseBytesMax int64, stall, timeout time.Duration, m Member, pool mem.BufferPool) *Budget {
	b := response.NewBudget(responseBytesMax/budgetDivisor, stall, time.Now).WithCeiling(responseBytesMax / ceilingDivisor)
	return &Budget{
		Budget: b, responseBytesMax: responseBytesMax, hold: stall / holdDivisor, timeout: timeout, member: m, pool: pool,
	}
}

// Reservation is the memory for one response. The zero value is for a small one. Call either Release or Cover.
type Reservation struct {
	grant  *response.Grant
	bytes  int64
	hold   time.Duration
	charge *charge
}

// Reserve waits for the memory that the response to r may need. r must name its user. Connections queue fairly.
func (b *Budget) Reserve(ctx context.Context, r *wire.Request) (Reservation, error) {
	if b.responseBytesMax >= response.BytesMax {
		return Reservation{}, nil
	}
	n := min(b.estimate(r), b.responseBytesMax)
	if n <= smallBytesMax {
		return Reservation{}, nil
	}
	who := response.Requester{Caller: clientconn.CallerOf(ctx), Trip: r.Trip, Gate: gates.WriteResponses}
	if c := who.Caller.Conn; c != nil {
		who.Name = c.Remote()
	}
	waiting, cancel := context.WithCancel(ctx)
	defer cancel()
	own := b.accounts.open(who.Caller, n, max(b.responseBytesMax/connectionDivisor, 1))
	go b.cancelIfStalled(waiting, cancel, own)
	var grant *response.Grant
	err := own.acquire(waiting, func() func() { return b.BeginWait(who) })
	if err == nil {
		grant, err = b.Acquire(waiting, who, n, b.pool)
	}
	if err != nil {
		own.close()
		if ctx.Err() == nil {
			err = propose.ErrTimeout
		}
		return Reservation{}, err
	}
	grant.OnRelease(own.close)
	return Reservation{grant, n, b.hold, own}, nil
}

// cancelIfStalled calls cancel once the member has applied nothing for a request timeout. Without a quorum, the
// waiting writes would otherwise time out a few at a time. A burst that makes progress may wait longer, and so may a
// write whose client is still reading earlier responses.
func (b *Budget) cancelIfStalled(ctx context.Context, cancel context.CancelFunc, own *charge) {
	for ctx.Err() == nil {
		applied, reading := b.member.AppliedIndex(), own.clientIsReading()
		select {
		case <-ctx.Done():
		case <-time.After(b.timeout):
			if b.member.AppliedIndex() == applied && !reading {
				cancel()
			}
		}
	}
}

// Release returns the memory of a write that has no response.
func (r Reservation) Release() {
	if r.grant != nil {
		r.grant.Release()
	}
}

// Cover hands the memory to the empty builder of a response with this body. It is returned once that has been sent.
// A response that is not read is never aborted, because its write has taken effect. After a while, it counts only
// against its own connection.
func (r Reservation) Cover(a *response.Builder, body []byte) {
	if r.grant == nil || len(body) <= smallBytesMax {
		r.Release()
		return
	}
	r.grant.Charge(max(int64(len(body))-r.bytes, 0))
	r.charge.beginSending()
	time.AfterFunc(r.hold, r.grant.Exempt)
	a.UseGrant(r.grant, courtesy.Pace{})
}

// estimate returns the bytes that r would read now. It takes a view only if r reads at all.
func (b *Budget) estimate(r *wire.Request) int64 {
	var v *apply.View
	user := r.Username
	n := readBytes([]wire.RequestOp{{Put: r.Put, Delete: r.DeleteRange, Txn: r.Txn}}, func(r wire.RangeRequest) int64 {
		if v == nil {
			v = b.member.View()
		}
		// Apply will refuse a read without permission. ignore_value needs only the permission to write its key.
		if who := v.Auth.Known(user); v.Auth.CheckRange(who, r.Key, r.RangeEnd) != nil &&
			(len(r.RangeEnd) > 0 || v.Auth.CheckPut(who, r.Key) != nil) {
			return 0
		}
		return v.KV.RangeBound(&r)
	})
	if v != nil {
		v.Release()
	}
	return n
}

func readBytes(ops []wire.RequestOp, size func(wire.RangeRequest) int64) (n int64) {
	for _, op := range ops {
		switch {
		case op.Range != nil:
			n += size(*op.Range)
		case op.Put != nil && (op.Put.PrevKV || op.Put.IgnoreValue): // ignore_value copies the value for its event
			n += size(wire.RangeRequest{Key: op.Put.Key})
		case op.Delete != nil && op.Delete.PrevKV:
			n += size(wire.RangeRequest{Key: op.Delete.Key, RangeEnd: op.Delete.RangeEnd})
		case op.Txn != nil:
			n += max(readBytes(op.Txn.Success, size), readBytes(op.Txn.Failure, size))
		}
	}
	return n
}
