package expire

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"sluice/internal/meter"
	"sluice/mailbox"
	"sluice/tracing"
)

// Standing is what expire asks of replicate. Any goroutine may be asked.
type Standing interface {
	// Fresh says that this member leads in term as far as it knows, and that its knowledge is fresh: its last tick
	// is at most three ticks old, and no freeze went unconfirmed. While apply lags, the stage's term can be outdated.
	Fresh(term uint64) bool
	// Follows reports whether another member leads, as far as this one knows.
	Follows() bool
}

// Out is where the stage's decisions go. Nothing here but Barrier may wait.
type Out interface {
	// Revoke hands over leases to revoke in propose's system lane, as decided by the leader of term; it
	// returns how many, from the front, were taken. ids belongs to the stage again when it returns.
	Revoke(term uint64, ids []int64) int
	// Checkpoint hands over one checkpoint request; false: it was not taken. Requests are proposed in
	// order. cps belongs to the receiver if taken.
	Checkpoint(term uint64, cps []Checkpoint) bool
	// Barrier is a linearizable read barrier. When it returns nil, every change that it waited for has
	// been handed to Changes. Called by the Confirmer only.
	Barrier(ctx context.Context) error
}

// Config is what runtime hands in.
type Config struct {
	In       mailbox.Receiver[Inbound] // the stage's mailbox
	Self     mailbox.Sender[Inbound]   // its sending end, policy Wait
	Out      Out
	Standing Standing

	ElectionTimeout time.Duration
	RequestTimeout  time.Duration // after it a revocation that has not come back is sent again
	RevokeRate      int           // leases per second; 0 means 1000
	// Checkpoint is the feature gate LeaseCheckpoint: the remaining time of leases longer than
	// CheckpointInterval (0 means 5m) is recorded once per interval.
	Checkpoint         bool
	CheckpointInterval time.Duration
	// DefaultCheckpoints applies without Checkpoint. After an election, it records the leases of 20 s or more that are
	// not renewed, at least once per CheckpointInterval, in a form that is safe across a rollback. They pause while
	// Mixed, which may be nil, reports a voter that runs etcd.
	DefaultCheckpoints bool
	Mixed              func() bool

	Now     func() int64 // monotonic nanoseconds; nil means tracing.Clock
	Metrics Metrics
	Meter   *tracing.Stage
	Trail   *tracing.Trail  // of leases that ran out, from then until their revocation left; nil takes nothing
	Leases  *tracing.Leases // of renewals and TTL requests; may be nil
}

// Metrics are the stage's meters; the zero value of a field discards. Grants and revocations are counted by
// apply, on every member.
type Metrics struct {
	Renewed tracing.Counter // etcd_debugging_lease_renewed_total
	Expired tracing.Counter // etcd_debugging_server_lease_expired_total
	Due     tracing.Gauge   // leases that have run out and are not revoked yet
}

const (
	// RevokeRateDefault is the leases per second of a rate of 0.
	RevokeRateDefault         = 1000
	checkpointIntervalDefault = 5 * time.Minute
)

// Stage is the expire stage. Changes is apply's way in, Renew, TimeToLive and Leases are the lease RPCs'.
// Runtime runs Run and the Confirmer, and calls Tick.
type Stage struct {
	atRate mailbox.Gate // published by Run

	// Fixed at New.
	cfg       Config
	confirmer *Confirmer
	stopped   chan struct{} // closed when Run ends
	flagged   chan struct{} // capacity 1, a token means "look at tick"

	// Owned by Run.
	core  *core
	batch []Inbound
	ids   []int64

	// Published.
	tick    atomic.Bool // Tick sets, the loop clears
	replies sync.Pool   // of *reply, empty ones
}

// New makes the stage. Fields that are zero get their defaults.
func New(cfg Config) *Stage {
	if cfg.RevokeRate <= 0 {
		cfg.RevokeRate = RevokeRateDefault
	}
	if cfg.CheckpointInterval <= 0 {
		cfg.CheckpointInterval = checkpointIntervalDefault
	}
	if cfg.Mixed == nil {
		cfg.Mixed = func() bool { return false }
	}
	if cfg.Now == nil {
		cfg.Now = tracing.Clock
	}
	meter.Default[tracing.Counter](tracing.Nop, &cfg.Metrics.Renewed, &cfg.Metrics.Expired)
	if cfg.Metrics.Due == nil {
		cfg.Metrics.Due = tracing.Nop
	}
	s := &Stage{cfg: cfg, stopped: make(chan struct{}), flagged: make(chan struct{}, 1)}
	s.replies.New = func() any { return &reply{ch: make(chan answer, 1)} }
	s.core = newCore(settings{
		electionTimeout: int64(cfg.ElectionTimeout), requestTimeout: int64(cfg.RequestTimeout),
		revokeRate: int64(cfg.RevokeRate), checkpoint: cfg.Checkpoint, checkpointInterval: int64(cfg.CheckpointInterval),
		stamping: cfg.DefaultCheckpoints && !cfg.Checkpoint, mixed: cfg.Mixed,
	}, cfg.Now())
	s.confirmer = &Confirmer{stage: s, jobs: make(chan struct{}, 1)}
	return s
}

// Changes hands over what apply did, in log order. It may wait for room. changes belongs to the stage then.
func (s *Stage) Changes(ctx context.Context, changes []Change) error {
	return s.cfg.Self.Send(ctx, changesMsg{changes})
}

// Tick makes the stage look for leases that have run out. It never waits. Call it at least every 500 ms: a
// longer gap counts as a pause of the process.
func (s *Stage) Tick() {
	s.tick.Store(true)
	select {
	case s.flagged <- struct{}{}:
	default:
	}
}

// SetRevokeRate changes how many leases are revoked in a second, at least 1. It may wait for room.
func (s *Stage) SetRevokeRate(ctx context.Context, perSecond int) error {
	return s.cfg.Self.Send(ctx, rateMsg{int64(max(perSecond, 1))})
}

// Gates returns the revocation rate, at which expired leases wait, by name.
func (s *Stage) Gates() map[string]*mailbox.Gate {
	return map[string]*mailbox.Gate{"revoke-rate": &s.atRate}
}

// Renew gives a lease its whole TTL again and returns it in seconds. ErrNotFound: it does not exist, or has
// run out; in the latter case the answer waits until it is revoked. ErrNotPrimary: this member does not lead.
func (s *Stage) Renew(ctx context.Context, id int64) (ttl int64, err error) {
	r := s.replies.Get().(*reply)
	a, err := s.askTraced(ctx, id, renewMsg{id, r}, r)
	return a.granted, err
}

// RenewBurst renews leases from the front of ids, as far as Renew would succeed without waiting, and returns their TTLs
// in seconds. Renew tells what is the matter with the next one.
func (s *Stage) RenewBurst(ctx context.Context, ids []int64) (ttls []int64, err error) {
	if len(ids) == 0 {
		return nil, nil
	}
	r := s.replies.Get().(*reply)
	a, err := s.askTraced(ctx, ids[0], burstMsg{slices.Clone(ids), r}, r)
	return a.ttls, err
}

// TimeToLive returns a lease's granted TTL and its remaining time in seconds, rounded down: negative while
// the lease is due. Errors as Renew.
func (s *Stage) TimeToLive(ctx context.Context, id int64) (granted, remaining int64, err error) {
	r := s.replies.Get().(*reply)
	a, err := s.askTraced(ctx, id, timeToLiveMsg{id, r}, r)
	return a.granted, a.remaining, err
}

// Leases lists the ids of all leases, by ascending remaining time if this member leads.
func (s *Stage) Leases(ctx context.Context) ([]int64, error) {
	r := s.replies.Get().(*reply)
	a, err := s.ask(ctx, listMsg{r}, r)
	if err != nil {
		return nil, err
	}
	slices.SortFunc(a.leases, func(a, b remaining) int {
		return cmp.Or(cmp.Compare(a.expiry, b.expiry), cmp.Compare(a.id, b.id))
	})
	ids := make([]int64, len(a.leases))
	for i, l := range a.leases {
		ids[i] = l.id
	}
	return ids, nil
}

// askTraced is ask for a request about a lease, whose timing it records.
func (s *Stage) askTraced(ctx context.Context, id int64, m Inbound, r *reply) (answer, error) {
	queued := tracing.Clock()
	a, err := s.ask(ctx, m, r)
	s.cfg.Leases.Served(ctx, id, queued, a.taken)
	return a, err
}

// ask sends m and waits for its answer.
func (s *Stage) ask(ctx context.Context, m Inbound, r *reply) (answer, error) {
	if err := s.cfg.Self.Send(ctx, m); err != nil {
		s.replies.Put(r)
		return answer{}, err
	}
	select {
	case a := <-r.ch:
		a.taken = r.taken
		s.replies.Put(r)
		return a, a.err
	case <-ctx.Done():
		r.gone.Store(true)
		return answer{}, ctx.Err()
	case <-s.stopped:
		return answer{}, ErrStopped
	}
}

// Run is the stage. It ends with mailbox.ErrClosed, the orderly end, once its mailbox is closed and empty.
func (s *Stage) Run(ctx context.Context) error {
	defer close(s.stopped)
	for {
		select {
		case <-s.cfg.In.Ready():
		case <-s.flagged:
		case <-ctx.Done():
			return ctx.Err()
		}
		if err := s.turn(); err != nil {
			return err
		}
	}
}

// turn processes whatever is in the mailbox.
func (s *Stage) turn() error {
	batch, err := s.cfg.In.TryReceive(s.batch[:0])
	if err != nil {
		return err
	}
	s.step(batch)
	clear(batch)
	s.batch = batch
	return nil
}

// step works on one batch of messages and on a flagged Tick, then hands over what the core has decided.
func (s *Stage) step(batch []Inbound) {
	in, now, fresh := tracing.Clock(), s.core.clock.advance(s.cfg.Now()), s.cfg.Standing.Fresh(s.core.term)
	for _, m := range batch {
		switch m := m.(type) {
		case confirmedMsg:
			s.confirmer.busy = false
		case renewMsg:
			m.reply.taken = in
		case burstMsg:
			m.reply.taken = in
		case timeToLiveMsg:
			m.reply.taken = in
		}
		s.core.step(now, fresh, m)
	}
	if s.tick.Swap(false) {
		s.core.noteLeader(now, fresh, s.cfg.Standing.Follows())
		s.core.tick(now, fresh)
	}
	if s.ids = s.core.revocations(now, fresh, s.ids[:0]); len(s.ids) > 0 {
		s.core.sent(now, s.cfg.Out.Revoke(s.core.term, s.ids))
	}
	for more := true; more; {
		cps := s.core.records(now, fresh, nil)
		accepted := len(cps) > 0 && s.cfg.Out.Checkpoint(s.core.term, slices.Clone(cps))
		s.core.recordsSent(now, cps, accepted)
		more = accepted && len(cps) == checkpointsMax
	}
	if !s.confirmer.busy && s.core.takeConfirm() {
		s.confirmer.busy = true
		s.confirmer.jobs <- struct{}{}
	}
	s.publish(s.core.clock.monotonic(now))
	if len(batch) > 0 {
		n := int32(len(batch))
		s.cfg.Meter.Record(tracing.Stamp{In: in, Out: tracing.Clock(), Depth: n, Count: n})
	}
}

// publish sends the answers, none of which waits, and sets the meters.
func (s *Stage) publish(now int64) {
	out := &s.core.out
	for i := range out.answers {
		a := &out.answers[i]
		a.reply.ch <- a.answer
	}
	if out.renewed > 0 {
		s.cfg.Metrics.Renewed.Add(float64(out.renewed))
	}
	if out.expired > 0 {
		s.cfg.Metrics.Expired.Add(float64(out.expired))
	}
	s.cfg.Metrics.Due.Set(float64(s.core.overdue))
	s.atRate.Set(s.core.rateLimited())
	for _, l := range out.departed {
		id := uint64(l.id)
		s.cfg.Trail.Record(tracing.Stamp{Term: s.core.term, First: id, Last: id, In: l.expiry, Out: now, Count: 1})
	}
	clear(out.answers)
	*out = outputs{answers: out.answers[:0], departed: out.departed[:0]}
}

// Confirmer makes the read barriers that the stage wants, one at a time.
type Confirmer struct {
	stage *Stage        // fixed at New
	jobs  chan struct{} // capacity 1: the stage sends only while busy is false
	busy  bool          // owned by the stage's loop
}

// Confirmer is the stage's worker, for runtime to run beside it.
func (s *Stage) Confirmer() *Confirmer { return s.confirmer }

// Run ends with mailbox.ErrClosed, the orderly end, when the stage has ended.
func (w *Confirmer) Run(ctx context.Context) error {
	for {
		select {
		case <-w.jobs:
			m := confirmedMsg{began: w.stage.cfg.Now()}
			m.ok = w.barrier(ctx)
			if err := w.stage.cfg.Self.Send(ctx, m); err != nil {
				return err
			}
		case <-w.stage.stopped:
			return mailbox.ErrClosed
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// barrier says whether the leadership was confirmed. Why not does not matter: the asker learns that this
// member cannot answer for the lease.
func (w *Confirmer) barrier(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, w.stage.cfg.RequestTimeout)
	defer cancel()
	return w.stage.cfg.Out.Barrier(ctx) == nil
}
