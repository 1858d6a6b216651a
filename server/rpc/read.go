package rpc

import (
	"context"
	"errors"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"sluice/internal/gates"
	"sluice/server/access/caller"
	"sluice/server/conn/clientconn"
	"sluice/server/rpc/calltrace"
	"sluice/server/rpc/response"
	"sluice/stages/apply"
	"sluice/stages/apply/auth"
	"sluice/stages/apply/mvcc"
	"sluice/stages/wire"
	"sluice/tracing"
)

// headerBytesMax bounds an encoded header field.
const headerBytesMax = 64

// reader is a read whose answer can be bounded before it is made.
type reader interface {
	check(v *apply.View, who auth.Identity) error // the caller's rights
	// small appends the body if that is found to be small without a look for its bound, else nothing.
	small(v *apply.View, a *response.Builder) (done bool, err error)
	bound(v *apply.View) int64                     // bytes of the answer's body, at most
	read(v *apply.View, a *response.Builder) error // appends the body
	key() []byte                                   // the first that it reads, nil if that is not told
}

type rangeReader wire.RangeRequest

func (r *rangeReader) check(v *apply.View, who auth.Identity) error {
	return v.Auth.CheckRange(who, r.Key, r.RangeEnd)
}
func (r *rangeReader) small(v *apply.View, a *response.Builder) (done bool, err error) {
	return v.KV.RangeOne((*wire.RangeRequest)(r), response.SmallBytesMax-headerBytesMax, a)
}
func (r *rangeReader) bound(v *apply.View) int64 { return v.KV.RangeBound((*wire.RangeRequest)(r)) }
func (r *rangeReader) key() []byte               { return r.Key }
func (r *rangeReader) read(v *apply.View, a *response.Builder) error {
	return v.KV.Range((*wire.RangeRequest)(r), a)
}

type txnReader wire.TxnRequest

func (r *txnReader) check(v *apply.View, who auth.Identity) error {
	return checkReadTxn(v.Auth, who, (*wire.TxnRequest)(r))
}
func (r *txnReader) small(*apply.View, *response.Builder) (done bool, err error) { return false, nil }

func (r *txnReader) bound(v *apply.View) int64 { return v.KV.TxnBound((*wire.TxnRequest)(r)) }
func (r *txnReader) key() []byte               { return nil }
func (r *txnReader) read(v *apply.View, a *response.Builder) error {
	body, err := v.KV.Txn((*wire.TxnRequest)(r))
	a.AppendBody(body)
	return err
}

// serveRange answers a Range from the published view, after a barrier unless it is serializable.
func (s *Server) serveRange(ctx context.Context, c *call) (*response.Message, error) {
	if err := checkRange(&c.rng); err != nil {
		return nil, err
	}
	start := s.cfg.Now()
	r, err := s.readAnswer(ctx, (*rangeReader)(&c.rng), c.rng.Serializable, c.told)
	if err == nil {
		noteRevisionRead(ctx, &c.rng, s.m, s.watches)
	}
	s.rangeDone(&c.rng, start, r, err)
	return r, err
}

// readTxn answers a txn that changes nothing, in the same way.
func (s *Server) readTxn(ctx context.Context, c *call, serializable bool) (*response.Message, error) {
	start := s.cfg.Now()
	r, err := s.readAnswer(ctx, (*txnReader)(&c.txn), serializable, c.told)
	s.readTxnDone(&c.txn, start, r, err)
	return r, err
}

// readAnswer makes the answer to one read. A large one waits in the read budget before it takes the view that
// it reads from, so that nobody holds a view while waiting. trip may be nil.
func (s *Server) readAnswer(
	ctx context.Context, rd reader, serializable bool, trip *tracing.Trip,
) (*response.Message, error) {
	if !serializable {
		if err := s.m.Barrier(ctx, trip); err != nil {
			return nil, err
		}
	}
	v, who, err := s.readView(ctx)
	if err != nil {
		return nil, err
	}
	if trip != nil {
		trip.User = who.User
	}
	if err := rd.check(v, who); err != nil {
		caller.LogDenial(s.logger, v.Auth, who, rd.key(), err)
		v.Release()
		return nil, err
	}
	if trip != nil {
		trip.Revision = v.KV.Revision()
	}
	a := response.NewBuilder(s.cfg.Buffers, 0)
	a.AppendHeader(s.header(v.KV.Revision()))
	done, err := rd.small(v, a)
	if done || err != nil {
		v.Release()
	} else {
		a.Discard()
		if a, err = s.boundedAnswer(ctx, v, rd, who, trip); a == nil {
			return nil, err
		}
	}
	if trip != nil {
		trip.Read = tracing.Clock()
	}
	if err == nil {
		err = s.unchanged(who)
	}
	if s.cfg.ResponseBytesMax < response.BytesMax &&
		(err == nil && a.TooLarge() || errors.Is(err, mvcc.ErrAnswerTooLarge)) {
		err = s.exceedsMemory()
	}
	if err == nil && a.TooLarge() {
		err = status.Errorf(codes.ResourceExhausted, "grpc: trying to send message larger than max (%d vs. %d)",
			a.Len(), response.BytesMax)
	}
	if err != nil {
		a.Discard()
		return nil, err
	}
	return a.Finish(), nil
}

// requester identifies a caller to a budget, which queues fairly by user, connection and key.
func (s *Server) requester(ctx context.Context, user string, key []byte) response.Requester {
	r := response.Requester{Caller: clientconn.CallerOf(ctx)}
	from := ""
	if c := r.Caller.Conn; c != nil {
		from = c.Remote()
	}
	r.Name, r.Weight = s.m.Turn(user, from, key)
	return r
}

// boundedAnswer makes an answer of any size, and releases v. The answer is nil if it got no share of the budget.
func (s *Server) boundedAnswer(
	ctx context.Context, v *apply.View, rd reader, who auth.Identity, trip *tracing.Trip,
) (*response.Builder, error) {
	bound := min(rd.bound(v), s.cfg.ResponseBytesMax) + headerBytesMax // the builder stores no more
	a := response.NewBuilder(s.cfg.Buffers, int(bound))
	a.Limit(s.cfg.ResponseBytesMax)
	if bound > response.SmallBytesMax {
		v.Release()
		r := s.requester(ctx, who.User, rd.key())
		r.Trip, r.Gate = trip, gates.ReadBudget
		g, err := s.budget.Acquire(ctx, r, bound, s.cfg.Buffers)
		if err != nil {
			if trip != nil { // its trace ends in the admission
				trip.Admitted = tracing.Clock()
				trip.Read = trip.Admitted
			}
			return nil, err
		}
		v = s.m.View()
		if trip != nil {
			trip.Admitted, trip.Revision = tracing.Clock(), v.KV.Revision()
		}
		if now := min(rd.bound(v), s.cfg.ResponseBytesMax) + headerBytesMax; now > bound {
			g.Charge(now - bound)
		}
		a.UseGrant(g, s.cfg.Requests.ResponsePace())
		a.BorrowFrom(v.KV)
	}
	a.AppendHeader(s.header(v.KV.Revision()))
	start := tracing.Clock()
	var err error
	if who.Revision == 0 { // authentication may have been enabled during the wait; unchanged covers all other callers
		err = rd.check(v, who)
	}
	if err == nil {
		err = rd.read(v, a)
	}
	v.Release()
	if trip != nil {
		trip.Work += time.Duration(tracing.Clock() - start)
	}
	return a, err
}

// RangeStream's first chunk is small, to answer soon; the chunks then grow towards what a request may hold.
const (
	streamKeysMin  = 10
	streamValueMax = 1536 << 10 // a chunk may be above its limit by one value
)

// rangeStream is the state of one RangeStream between its chunks.
type rangeStream struct {
	req      *wire.RangeRequest
	user     auth.Principal
	revision int64 // of all chunks, and of the header
	pinned   int64 // revision that is read
	cursor   mvcc.Cursor
	keysMax  int
	trip     *tracing.Trip // nil if there is none; of the first chunk, all after that is sending
}

// serveRangeStream answers a Range in chunks that all show one revision. Each takes a view of its own, for as
// long as it copies, so that a client that reads slowly holds back nothing but its own next chunk.
func (s *Server) serveRangeStream(ss grpc.ServerStream) (err error) {
	c := &call{kind: callRange, chunks: true}
	defer c.reset() // also when what follows the first message is wrong
	counted := ss.(*countedStream)
	counted.ranged = true
	if err := ss.RecvMsg(c); err != nil {
		return err
	}
	limited, err := s.throttle(ss.Context(), c)
	if err != nil {
		return err
	}
	start := s.cfg.Now()
	defer func() { s.countCall(ss.Context(), c, counted.sent, s.cfg.Now().Sub(start), err) }()
	if s.cfg.Tracer == nil {
		return s.streamRange(ss, c)
	}
	c.told = &c.trip
	counted.traced.Request(c.told, c, tracing.Clock())
	if limited {
		c.told.Rearrive()
	}
	err = s.status(s.streamRange(ss, c))
	calltrace.End(ss.Context(), s.cfg.Tracer, c.told, err, c.bytes+int(c.told.Bytes))
	return err
}

// streamRange answers the request of c.
func (s *Server) streamRange(ss grpc.ServerStream, c *call) error {
	ctx := ss.Context()
	if err := checkRangeStream(&c.rng); err != nil {
		return err
	}
	if c.rng.SortTarget != targetKey {
		return s.streamSorted(ss, c)
	}
	if !c.rng.Serializable {
		if err := s.m.Barrier(ctx, c.told); err != nil {
			return err
		}
	}
	v, who, err := s.readView(ctx)
	if err != nil {
		return err
	}
	st := &rangeStream{
		req: &c.rng, user: s.principal(ctx, v.Auth, who), revision: v.KV.Revision(), pinned: c.rng.Revision,
		keysMax: streamKeysMin, trip: c.told,
	}
	ss.(*countedStream).audited.SetRevision(st.revision)
	if st.pinned <= 0 {
		st.pinned = st.revision
	}
	if st.trip != nil {
		st.trip.User, st.trip.Revision = who.User, st.revision
	}
	err = v.Auth.CheckRange(who, c.rng.Key, c.rng.RangeEnd)
	caller.LogDenial(s.logger, v.Auth, who, c.rng.Key, err)
	bound := v.KV.RangeBound(&c.rng)
	v.Release()
	if err != nil {
		return err
	}
	for last := false; !last; {
		var r *response.Message
		if r, last, err = s.streamChunk(ctx, st, bound); err != nil {
			return err
		}
		size := int64(r.Len())
		if err := ss.SendMsg(r); err != nil {
			return err
		}
		st.adapt(size, s.cfg.RequestBytesMax)
	}
	return nil
}

// streamSorted answers in one chunk what is sorted by something else than the key: the order of the whole is
// known only when all is read. (The reference sorts each chunk by itself.)
func (s *Server) streamSorted(ss grpc.ServerStream, c *call) error {
	r, err := s.readAnswer(ss.Context(), (*rangeReader)(&c.rng), c.rng.Serializable, c.told)
	if err != nil {
		return err
	}
	if c.told != nil {
		c.told.Bytes = int64(r.Len())
	}
	r.Prepend(wire.AppendBytesHead(nil, 1, r.Len()))
	return ss.SendMsg(r)
}

// adapt sizes the next chunk by the last one.
func (st *rangeStream) adapt(size, target int64) {
	switch {
	case size < target/2:
		st.keysMax = min(2*st.keysMax, 1<<20)
	case size > 2*target:
		st.keysMax = max(1, st.keysMax/2)
	}
}

// streamChunk makes one message. bound is what the whole answer was bounded by at its start.
func (s *Server) streamChunk(ctx context.Context, st *rangeStream, bound int64) (*response.Message, bool, error) {
	share := min(bound+headerBytesMax, s.cfg.RequestBytesMax+streamValueMax)
	a := response.NewBuilder(s.cfg.Buffers, 0)
	if share > response.SmallBytesMax {
		r := s.requester(ctx, st.user.Name, st.req.Key)
		r.Streamed = true
		if st.trip != nil && st.trip.Read == 0 {
			r.Trip, r.Gate = st.trip, gates.ReadBudget
		}
		g, err := s.budget.Acquire(ctx, r, share, s.cfg.Buffers)
		if err != nil {
			return nil, false, err
		}
		a.UseGrant(g, s.cfg.Requests.ResponsePace())
		if st.trip != nil && st.trip.Read == 0 {
			st.trip.Admitted = tracing.Clock()
		}
	}
	v, start := s.m.View(), s.cfg.Now()
	if err := v.Auth.RecheckRange(st.user, st.req.Key, st.req.RangeEnd); err != nil {
		v.Release()
		a.Discard()
		return nil, false, err
	}
	a.BorrowFrom(v.KV)
	last, err := v.KV.RangeChunk(st.req, st.pinned, &st.cursor, st.keysMax, s.budget.ChunkBytes(s.cfg.RequestBytesMax), a)
	v.Release()
	s.meters.storeRanges.Observe(s.cfg.Now().Sub(start), err == nil)
	if err != nil {
		a.Discard()
		return nil, false, err
	}
	var head []byte
	if last {
		head = s.header(st.revision).AppendField(nil)
	}
	a.Prepend(append(wire.AppendBytesHead(nil, 1, len(head)+a.Len()), head...))
	if st.trip != nil {
		st.trip.Work += s.cfg.Now().Sub(start)
		st.trip.Bytes += int64(a.Len())
		if st.trip.Read == 0 {
			st.trip.Read = tracing.Clock()
		}
	}
	return a.Finish(), last, nil
}
