package propose

import (
	"cmp"
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"sluice/internal/clientapi"
	"sluice/mailbox"
	"sluice/stages/wire"
	"sluice/tracing"
	"sluice/tracing/metrics"
)

// Stage is the intake. New makes it, Run runs it; every other method may be called by anybody.
type Stage struct {
	// Fixed at New.
	cfg       Config
	timeout   time.Duration
	ids       *idGenerator
	lanes     [2]*mailbox.Mailbox[request]
	callers   *mailbox.Mailbox[callerMessage]
	results   *mailbox.Mailbox[resultMessage]
	events    *mailbox.Mailbox[struct{}] // wakes the loop: a level has changed, or the forwarder is ready
	forwarder *forwarder

	// Owned by the loop. Other goroutines use only the fields that these types mark as published.
	core        core
	registry    registry
	submitted   submitted
	orphans     orphans
	covered     covered
	pace        pace
	retries     []request // given back by replicate; see reject
	retryDue    bool      // one of them was Lost, so they do not wait for a tick
	next        output    // for the forwarder, once it is ready
	cutAt       int64     // when the batches of next were cut
	resumeBelow int64     // results alone resume the client lane only below this many in-flight bytes; 0: not paused
	gathering   gathering
	arrivals    bool // requests have arrived since the last fill
	gathered    int  // requests that the last fill found
	taken       []request
	callerBatch []callerMessage
	resultBatch []resultMessage

	// Shared under its own lock.
	reads sharedBarrier

	// Published by the loop.
	confID  atomic.Uint64           // ID of the newest proposed conf change, for apply and replicate
	outlook atomic.Pointer[outlook] // for callers
	inTurn  inTurn
	gates   gateMeters
	// commitLatency is window.latency, in nanoseconds.
	commitLatency atomic.Int64

	// Published to the loop.
	levels  levels
	limits  atomic.Pointer[Limits] // by SetLimits; callers read it too
	claimed atomic.Bool            // the loop's state has an owner: Run, or Abandon if it came first

	// Admission, used by callers.
	slots        chan struct{} // a semaphore with one token per pending request
	waitingBytes atomic.Int64  // encoded size of the pending requests
	cellPool     sync.Pool
}

// New makes the stage.
func New(cfg Config) *Stage {
	cfg = cfg.withDefaults()
	s := &Stage{
		cfg: cfg, timeout: clientapi.RequestTimeout(cfg.ElectionTimeout),
		ids: newIDGenerator(cfg.MemberID, cfg.StartMillis),
	}
	s.core.clients = mailbox.NewTurns[string, request](turnQuantum)
	s.registry, s.submitted = newRegistry(cfg.CellsFirst), newSubmitted()
	s.slots = make(chan struct{}, ceilPower(max(cfg.CellsFirst, cfg.CellsMax)))
	s.cellPool.New = func() any { return &cell{done: make(chan struct{}, 1)} }
	s.levels.standing.Store(&Standing{})
	s.limits.Store(cfg.limits())
	s.lanes[Client] = mailbox.NewSized(mailbox.Config{
		Name: "propose", Capacity: cfg.ClientMessages, BytesMax: cfg.ClientBytesMax,
	}, request.bytes)
	s.lanes[System] = mailbox.NewSized(mailbox.Config{
		Name: "propose-system", Capacity: cfg.SystemMessages, BytesMax: cfg.SystemBytesMax,
	}, request.bytes)
	s.events = mailbox.New[struct{}](mailbox.Config{Name: "propose-events", Capacity: 1})
	s.callers = mailbox.New[callerMessage](mailbox.Config{Name: "propose-callers", Capacity: callerMessagesMax})
	// One outcome per pending request, per submitted trip and for a conf change. A refusal can precede each.
	s.results = mailbox.New[resultMessage](mailbox.Config{
		Name: "propose-results", Capacity: 2 * (cap(s.slots) + submittedMax + 1),
	})
	s.forwarder = &forwarder{
		cfg: &s.cfg, timeout: s.timeout, wake: s.wake, reads: &s.reads, ids: s.ids,
		in: mailbox.New[output](mailbox.Config{Name: "propose-out", Capacity: 1}),
	}
	s.reads.due = mailbox.New[struct{}](mailbox.Config{Name: "propose-reads", Capacity: 1})
	s.reads.core.timeout = s.timeout
	s.outlook.Store(&outlook{election: cfg.ElectionTimeout, links: cfg.Links})
	return s
}

// Mailboxes are the stage's inboxes, for meters and settings.
func (s *Stage) Mailboxes() []mailbox.Metered {
	return []mailbox.Metered{
		s.lanes[Client], s.lanes[System], s.events, s.reads.due,
		fixedSize{s.callers}, fixedSize{s.results}, fixedSize{s.forwarder.in},
	}
}

// inTurn is what waits in turn among the clients: Run writes it, Turns reads it.
type inTurn struct{ requests, bytes, clients atomic.Int64 }

func (t *inTurn) set(c *core) {
	t.requests.Store(int64(c.clients.Len()))
	t.bytes.Store(c.clientBytes)
	t.clients.Store(int64(c.clients.Busy()))
}

// Turns is what was taken out of the client lane's mailbox and waits for its client's turn.
func (s *Stage) Turns() metrics.Turns {
	return metrics.Turns{
		Waiting: s.inTurn.requests.Load(), Bytes: s.inTurn.bytes.Load(), Clients: s.inTurn.clients.Load(),
	}
}

// NextID returns a new id of the request sequence, also for leases.
func (s *Stage) NextID() uint64 { return s.ids.next() }

// Pending returns how many requests wait for a result.
func (s *Stage) Pending() int64 { return int64(len(s.slots)) }

// Propose proposes r and waits until it was applied here, at most the request timeout. It fills r.ID, and what is
// known of its way in r.Trip, if it has one, whatever the outcome.
//
// A result with Err set was applied and refused. An error means that no result is known: ErrTimeout,
// ErrTimeoutLeaderFail, ErrTimeoutConnectionLost, ErrCanceled and ErrStopped leave it open whether r takes
// effect; ErrTooManyRequests, ErrRequestTooLarge and a context error say that it does not.
func (s *Stage) Propose(ctx context.Context, r *wire.Request, lane Lane) (wire.Result, error) {
	if err := s.admit(ctx, r, lane); err != nil {
		return wire.Result{}, err
	}
	size := int64(r.Size())
	if err := s.reserveBytes(size, lane); err != nil {
		return wire.Result{}, err
	}
	defer s.waitingBytes.Add(-size)
	now := s.cfg.Clock()
	req := request{waits: true}
	if lane == Client {
		rule, err := s.share(ctx, r, size, now, &req)
		if err != nil {
			return wire.Result{}, err
		}
		if rule != nil {
			defer rule.leave()
		}
	}
	cl, err := s.prepare(ctx, r, now, &req)
	if err != nil {
		return wire.Result{}, err
	}
	defer s.releaseSlot()
	return s.submit(ctx, cl, req, lane, r.Trip)
}

// prepare registers r and encodes it into req. After a nil error the caller must call releaseSlot.
func (s *Stage) prepare(ctx context.Context, r *wire.Request, now int64, req *request) (*cell, error) {
	cl, err := s.register(ctx, now, now+int64(s.timeout))
	if err != nil {
		return nil, err
	}
	r.ID = cl.id
	s.announce(r)
	data, err := s.encode(r)
	if err != nil {
		s.withdraw(ctx, cl, err)
		s.releaseSlot()
		return nil, err
	}
	if r.Trip != nil {
		r.Trip.Queued = s.cfg.Clock()
	}
	req.id, req.entry, req.login = r.ID, &raftpb.Entry{Data: data}, r.Other.GetAuthenticate() != nil
	return cl, nil
}

func (s *Stage) announce(r *wire.Request) {
	if s.cfg.Proposing != nil {
		s.cfg.Proposing(r)
	}
}

// share says in req who takes turns for r. It returns the rule that has let r through, whose place r has until it
// ends, nil if there is none; or the rule's refusal.
func (s *Stage) share(ctx context.Context, r *wire.Request, size, now int64, req *request) (*share, error) {
	req.from = clientOf(r.Username, r.From)
	shares := s.limits.Load().Shares
	if shares == nil {
		return nil, nil
	}
	key := keyOf(r)
	if ctx.Value(deniedKey{}) != nil {
		key = nil
	}
	rule := shares.match(r.Username, r.From, key)
	if rule == nil {
		return nil, nil
	}
	if refused := rule.take(now, size); refused != nil {
		return nil, refused
	}
	if rule.Weight > 0 {
		req.from, req.weight = rule.name, rule.Weight
	}
	return rule, nil
}

type deniedKey struct{}

// Denied marks the context of a write that apply will deny. Only its user's rule applies to it, no prefix's.
func Denied(ctx context.Context) context.Context { return context.WithValue(ctx, deniedKey{}, true) }

// clientOf is who takes turns with others: a user, or where nobody has a name, a connection. What the member asks
// itself counts as one client.
func clientOf(user, from string) string { return cmp.Or(user, from) }

// SubmitAs proposes r in the system lane without waiting for its result, and only as long as this member leads in
// term: what a leader has decided must not be proposed through its successor. It waits only for room in the lane. A
// trip of r belongs to the stage until its result comes; then the Finisher gets it.
func (s *Stage) SubmitAs(ctx context.Context, term uint64, r *wire.Request) error {
	if err := s.admit(ctx, r, System); err != nil {
		return err
	}
	r.ID = s.ids.next()
	s.announce(r)
	data, err := s.encode(r)
	if err != nil {
		return err
	}
	if r.Trip != nil {
		r.Trip.Queued = s.cfg.Clock()
	}
	req := request{id: r.ID, term: term, entry: &raftpb.Entry{Data: data}, trip: r.Trip}
	return stopped(s.lanes[System].Sender(mailbox.Wait).Send(ctx, req))
}

// ProposeConfChange proposes cc, fills its Id and waits until it was applied and raft knows it. It waits
// as long as ctx allows, and for those proposed before: one is outstanding at a time, since raft turns a
// second one into an empty entry without a word. What is known of its way goes into trip, which may be nil.
func (s *Stage) ProposeConfChange(
	ctx context.Context, cc *raftpb.ConfChange, trip *tracing.Trip,
) (wire.Result, error) {
	cl, req, err := s.prepareConfChange(ctx, cc)
	if err != nil {
		return wire.Result{}, err
	}
	defer s.releaseSlot()
	if trip != nil {
		trip.Queued = s.cfg.Clock()
	}
	return s.submit(ctx, cl, req, System, trip)
}

// prepareConfChange is like prepare.
func (s *Stage) prepareConfChange(ctx context.Context, cc *raftpb.ConfChange) (*cell, request, error) {
	cl, err := s.register(ctx, s.cfg.Clock(), 0)
	if err != nil {
		return nil, request{}, err
	}
	id := cl.id
	cc.Id = &id
	data, err := proto.Marshal(cc)
	if err != nil {
		s.withdraw(ctx, cl, err)
		s.releaseSlot()
		return nil, request{}, fmt.Errorf("encode conf change: %w", err)
	}
	return cl, request{id: id, entry: &raftpb.Entry{Type: raftpb.EntryConfChange.Enum(), Data: data}, waits: true}, nil
}

// admit is the gates that need no encoding. Those that count what waits are for clients: a flood of theirs must not keep
// out a revocation or the removal of a member.
func (s *Stage) admit(ctx context.Context, r *wire.Request, lane Lane) error {
	limits := s.limits.Load()
	gap := limits.GapMax
	if r.Other != nil && r.Other.LeaseRevoke != nil {
		gap = limits.PriorityGapMax
	}
	// Applied is read first: the other order could see entries that were committed and applied in between.
	applied := s.cfg.Progress.Applied()
	committed := s.cfg.Progress.Committed()
	if committed > applied && committed-applied > uint64(gap) && ctx.Value(queuedKey{}) == nil {
		behind := int64(committed - applied)
		return s.overloaded(GateGap, gap, behind, behind-gap)
	}
	if lane != Client {
		return nil
	}
	if waiting := s.Pending(); limits.WaitingMax > 0 && waiting >= limits.WaitingMax {
		return s.overloaded(GateWaiting, limits.WaitingMax, waiting, waiting-limits.WaitingMax+1)
	}
	return nil
}

type queuedKey struct{}

// Queued marks the context of a request that has waited for earlier ones to finish. GapMax does not refuse it: it
// arrives just when those are being applied, and its queue already bounds how many are pending.
func Queued(ctx context.Context) context.Context { return context.WithValue(ctx, queuedKey{}, true) }

// reserveBytes counts a request as pending, unless it is a client's and WaitingBytesMax is reached. Checking and
// counting are one step, so that concurrent requests cannot all pass the same check.
func (s *Stage) reserveBytes(size int64, lane Lane) error {
	limits := s.limits.Load()
	for {
		held := s.waitingBytes.Load()
		if lane == Client && limits.WaitingBytesMax > 0 && held >= limits.waitingBytes(size) {
			return s.overloaded(GateWaitingBytes, limits.WaitingBytesMax, held, 1)
		}
		if s.waitingBytes.CompareAndSwap(held, held+size) {
			return nil
		}
	}
}

// encode is the only encoding of a request on its way: raft, the WAL and the peers share these bytes.
func (s *Stage) encode(r *wire.Request) ([]byte, error) {
	size := r.Size()
	if size > s.cfg.RequestBytesMax {
		return nil, &Refused{
			Gate: GateRequestBytes, Limit: int64(s.cfg.RequestBytesMax), Value: int64(size), Reason: ErrRequestTooLarge,
		}
	}
	if r.Trip != nil && r.Trip.Context.Sampled { // so that the other members add their spans
		c := r.Trip.Context.ForPeers()
		r.Trace = c.Append(make([]byte, 0, tracing.ContextBytes))
	}
	if len(r.Trace) > 0 {
		size += wire.SizeBytesField(fieldTrace, len(r.Trace))
	}
	return r.Append(make([]byte, 0, size)), nil
}

const fieldTrace = 15000 // see wire.Request
