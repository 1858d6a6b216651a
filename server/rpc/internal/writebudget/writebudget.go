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

	"sluice/server/internal/clientconn"
	"sluice/server/internal/response"
	"sluice/stages/apply"
	"sluice/stages/courtesy"
	"sluice/stages/wire"
)

const (
	// smallBytesMax is the largest response that needs no grant. The limit on running writes covers it.
	smallBytesMax = 16 << 10
	// budgetDivisor and ceilingDivisor give the two limits of a response.Budget from the largest response.
	budgetDivisor, ceilingDivisor = 4, 2
	// holdDivisor gives the time for which an unread response counts, from the stall timeout of reads.
	holdDivisor = 12
)

// Budget admits writes by the size of their responses.
type Budget struct {
	*response.Budget
	responseBytesMax int64
	hold             time.Duration
	view             func() *apply.View
	pool             mem.BufferPool
}

// New returns the budget for a member whose largest response has responseBytesMax bytes. If no memory limit has
// lowered that, the budget admits everything.
func New(responseBytesMax int64, stall time.Duration, view func() *apply.View, pool mem.BufferPool) *Budget {
	b := response.NewBudget(responseBytesMax/budgetDivisor, stall, time.Now)
	return &Budget{b.WithCeiling(responseBytesMax / ceilingDivisor), responseBytesMax, stall / holdDivisor, view, pool}
}

// Reservation is the memory for one response. The zero value is for a small one. Call either Release or Cover.
type Reservation struct {
	grant *response.Grant
	bytes int64
	hold  time.Duration
}

// Reserve waits for the memory that the response to r may need. Connections queue fairly.
func (b *Budget) Reserve(ctx context.Context, r *wire.Request) (Reservation, error) {
	if b.responseBytesMax >= response.BytesMax {
		return Reservation{}, nil
	}
	n := min(b.estimate(r), b.responseBytesMax)
	if n <= smallBytesMax {
		return Reservation{}, nil
	}
	who := response.Requester{Caller: clientconn.CallerOf(ctx)}
	if c := who.Caller.Conn; c != nil {
		who.Name = c.Remote()
	}
	grant, err := b.Acquire(ctx, who, n, b.pool)
	return Reservation{grant, n, b.hold}, err
}

// Release returns the memory of a write that has no response.
func (r Reservation) Release() {
	if r.grant != nil {
		r.grant.Release()
	}
}

// Cover hands the memory to the empty builder of a response with this body. It is returned once that has been sent.
// A response that is not read stops counting after a while. It is never aborted, because its write has taken effect.
func (r Reservation) Cover(a *response.Builder, body []byte) {
	if r.grant == nil || len(body) <= smallBytesMax {
		r.Release()
		return
	}
	r.grant.Charge(max(int64(len(body))-r.bytes, 0))
	time.AfterFunc(r.hold, r.grant.Release)
	a.UseGrant(r.grant, courtesy.Pace{})
}

// estimate returns the bytes that r would read now. It takes a view only if r reads at all.
func (b *Budget) estimate(r *wire.Request) int64 {
	var v *apply.View
	n := readBytes([]wire.RequestOp{{Put: r.Put, Delete: r.DeleteRange, Txn: r.Txn}}, func(r wire.RangeRequest) int64 {
		if v == nil {
			v = b.view()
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
