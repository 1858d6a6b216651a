package replicate

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"sync/atomic"
	"time"

	"go.etcd.io/raft/v3/raftpb"
	"go.uber.org/zap"

	"sluice/internal/meter"
	"sluice/mailbox"
	"sluice/tracing"
)

// intake is one input from this member's side; exactly one field is set.
type intake struct {
	entries    []*raftpb.Entry
	term       uint64 // with entries or transferee: see ProposeAs and TransferIn
	round      uint64
	transferee uint64
	offer      *raftpb.Snapshot
	withdrawn  uint64
	forget     bool
	campaign   uint64 // term
	resigned   uint64 // term
	advance    int
	room       *Room
	unsynced   *int64 // a new UnsyncedBytesMax
	guarded    *guardedChange
	observed   chan struct{} // closed when Status is that of now
}

// ack is one acknowledgement from persist or apply.
type ack struct {
	persist PersistAck
	apply   ApplyAck
	applied bool // apply is meant
}

// Stage is the raft loop. New makes it, Run runs it.
type Stage struct {
	// Fixed at New.
	cfg   Config
	log   *zap.Logger
	raft  *logger
	clock func() int64

	acks   *mailbox.Mailbox[ack]
	reread *mailbox.Mailbox[Rereadings]
	intake *mailbox.Mailbox[intake]
	peers  *mailbox.Mailbox[PeerInput]
	ticks  *mailbox.Mailbox[struct{}]

	// Owned by Run.
	core     *core
	backlog  int64    // as last told
	logBytes int64    // as last metered
	past     int64    // as last metered
	unsynced int64    // as last metered
	commit   uint64   // as last metered
	sent     Standing // as last told
	acked    []ack
	answers  []Rereadings
	taken    []intake
	heard    []PeerInput
	ticked   []struct{}
	durable  uint64 // last entry that persist has acknowledged in this turn, 0: none
	awaited  awaited
	waits    []wait
	ackTimes map[uint64]tracing.Observer // by follower, as Metrics.Acked gave them

	published published
	gates     gateMeters
	relaxed   atomic.Bool // Run sets, Applied reads: see core.relaxed
}

// ackExtra is the room for acknowledgements beside those of credits: of the one checkpoint, and one each that persist
// and apply may send without returning anything.
const ackExtra = 3

// New makes the stage from what boot found. It fails when the log does not fit together.
func New(cfg Config) (_ *Stage, err error) {
	defer catch(&err)
	cfg.Settings = cfg.Settings.withDefaults()
	cfg.Metrics = cfg.Metrics.withDefaults()
	if cfg.Clock == nil {
		cfg.Clock = tracing.Clock
	}
	if cfg.Logger == nil {
		cfg.Logger = zap.NewNop()
	}
	if cfg.IntakeBytesMax == 0 {
		cfg.IntakeBytesMax = 8 << 20
	}
	if cfg.PeerBytesMax == 0 {
		cfg.PeerBytesMax = 64 << 20
	}
	s := &Stage{cfg: cfg, log: cfg.Logger, raft: newLogger(cfg.Logger), clock: cfg.Clock}
	if s.core, err = newCore(cfg.Settings, cfg.Boot, s.raft); err != nil {
		return nil, err
	}
	s.core.trails.Trails, s.core.trails.tick = cfg.Trails, int64(cfg.Tick)
	s.core.honoursTerms = cfg.HonoursTerms
	if cfg.Check != nil {
		s.core.check = cfg.Check
	}
	s.acks = mailbox.New[ack](mailbox.Config{Name: "replicate-acks", Capacity: cfg.PersistCredits + cfg.ApplyCredits + ackExtra})
	// An answer belongs to the one Reread that is out.
	s.reread = mailbox.New[Rereadings](mailbox.Config{Name: "replicate-reread", Capacity: 1})
	s.intake = mailbox.NewSized(mailbox.Config{
		Name: "replicate-intake", Capacity: cfg.IntakeMessages, BytesMax: cfg.IntakeBytesMax,
	}, func(in intake) int { return int(entriesBytes(in.entries)) })
	s.peers = mailbox.NewSized(mailbox.Config{
		Name: "replicate-peers", Capacity: cfg.PeerMessages, BytesMax: cfg.PeerBytesMax,
	}, PeerInput.bytes)
	s.ticks = mailbox.New[struct{}](mailbox.Config{Name: "replicate-ticks", Capacity: 1})
	s.published.init(s.core)
	return s, nil
}

// bytes is the size of a batch in the peers' inbox.
func (in PeerInput) bytes() int {
	n := int64(0)
	for _, m := range in.Messages {
		n += entryOverhead + entriesBytes(m.GetEntries())
	}
	return int(n)
}

// Mailboxes are the stage's inboxes, for meters and settings.
func (s *Stage) Mailboxes() []mailbox.Metered {
	return []mailbox.Metered{fixedRoom{s.acks}, fixedRoom{s.reread}, s.intake, s.peers, s.ticks}
}

// fixedRoom is an inbox of answers to meters and settings: its capacity follows from what may be asked.
type fixedRoom struct{ mailbox.Metered }

func (fixedRoom) SetCapacity(int) {}

// Propose hands over one batch: normal entries, or one conf change alone. It waits while the intake is
// full. The entries belong to raft from then on.
func (s *Stage) Propose(ctx context.Context, entries []*raftpb.Entry) error {
	return s.intake.Sender(mailbox.Wait).Send(ctx, intake{entries: entries})
}

// ProposeAs hands over one batch that is proposed only if this member leads in term, and dropped else: nothing a
// leader has decided may reach the log through its successor.
func (s *Stage) ProposeAs(ctx context.Context, term uint64, entries []*raftpb.Entry) error {
	return s.intake.Sender(mailbox.Wait).Send(ctx, intake{entries: entries, term: term})
}

// ReadIndex asks for a read index for the rounds up to round, which is not 0.
func (s *Stage) ReadIndex(ctx context.Context, round uint64) error {
	return s.intake.Sender(mailbox.Wait).Send(ctx, intake{round: round})
}

// Transfer asks that the voter to becomes leader. Whether it did shows in Standing.
func (s *Stage) Transfer(ctx context.Context, to uint64) error {
	return s.intake.Sender(mailbox.Wait).Send(ctx, intake{transferee: to})
}

// TransferIn is Transfer for a decision made in term, which is not 0. The request is dropped if that term is over, so
// that it cannot unseat a later leader.
func (s *Stage) TransferIn(ctx context.Context, term, to uint64) error {
	return s.intake.Sender(mailbox.Wait).Send(ctx, intake{transferee: to, term: term})
}

// Observe returns a channel that is closed when Status has caught up with this call.
func (s *Stage) Observe(ctx context.Context) (<-chan struct{}, error) {
	observed := make(chan struct{})
	return observed, s.intake.Sender(mailbox.Wait).Send(ctx, intake{observed: observed})
}

// Forget makes this follower forget its leader, whose connections all broke.
func (s *Stage) Forget(ctx context.Context) error {
	return s.intake.Sender(mailbox.Wait).Send(ctx, intake{forget: true})
}

// Replace makes this follower treat the leader of term as dead for an election timeout, unless that term is over. The
// election does not count as the loss of a leader. That leader calls it too; see Fresh.
func (s *Stage) Replace(ctx context.Context, term uint64) error {
	return s.intake.Sender(mailbox.Wait).Send(ctx, intake{resigned: term})
}

// Campaign makes this member seek election if the leader of term was forgotten, that term has not ended, and no better
// candidate has appeared. Calling it again cancels nothing.
func (s *Stage) Campaign(ctx context.Context, term uint64) error {
	return s.intake.Sender(mailbox.Wait).Send(ctx, intake{campaign: term})
}

// Advance lets ticks pass at once, unless a leader is known or an election has begun.
func (s *Stage) Advance(ctx context.Context, ticks int) error {
	return s.intake.Sender(mailbox.Wait).Send(ctx, intake{advance: ticks})
}

// Withdraw takes the offered snapshot at index back: its database is not held any more.
func (s *Stage) Withdraw(ctx context.Context, index uint64) error {
	return s.intake.Sender(mailbox.Wait).Send(ctx, intake{withdrawn: index})
}

// Offer hands over the snapshot that WantSnapshot asked for.
func (s *Stage) Offer(ctx context.Context, snapshot *raftpb.Snapshot) error {
	return s.intake.Sender(mailbox.Wait).Send(ctx, intake{offer: snapshot})
}

// Receive hands over what came from the peers' side. It waits while the inbox is full.
func (s *Stage) Receive(ctx context.Context, in PeerInput) error {
	return s.peers.Sender(mailbox.Wait).Send(ctx, in)
}

// Persisted takes persist's acknowledgement. It never waits.
func (s *Stage) Persisted(a PersistAck) {
	s.acknowledged(s.acks.Sender(mailbox.Refuse).Send(context.Background(), ack{persist: a}))
}

// Applied takes apply's acknowledgement. It never waits, and wakes the stage only when that waits for it.
func (s *Stage) Applied(a ApplyAck) {
	acks := s.acks.Sender(mailbox.Refuse)
	s.acknowledged(acks.Leave(context.Background(), ack{apply: a, applied: true}))
	if len(a.Verdicts) > 0 || a.Checkpoint != nil || !s.relaxed.Load() {
		acks.Nudge()
	}
}

func (s *Stage) acknowledged(err error) {
	if errors.Is(err, mailbox.ErrFull) {
		panic(fmt.Sprintf("replicate: no room for an acknowledgement among %d", s.acks.Stats().Capacity))
	}
}

// Reread takes the answer to the Reread that is out. It never waits; after the end it is nobody's.
func (s *Stage) Reread(r Rereadings) {
	if err := s.reread.Sender(mailbox.Refuse).Send(context.Background(), r); errors.Is(err, mailbox.ErrFull) {
		panic("replicate: more than one answer to a Reread")
	}
}

// Tick advances raft's clock. A tick that still waits is replaced: a late loop does not catch up on time.
func (s *Stage) Tick() {
	_ = s.ticks.Sender(mailbox.Latest).Send(context.Background(), struct{}{}) // closed: no time passes any more
}

// Close begins the orderly stop: nothing more is taken in, Run ends once all that was handed to persist
// and apply is acknowledged.
func (s *Stage) Close() {
	s.intake.Close()
	s.peers.Close()
	s.reread.Close()
	s.ticks.Close()
}

// Run is the stage. It ends with mailbox.ErrClosed, the orderly end, after Close.
func (s *Stage) Run(ctx context.Context) (err error) {
	defer catch(&err)
	if err := s.Begin(); err != nil {
		return err
	}
	for {
		select {
		case <-s.acks.Receiver().Ready():
		case <-s.peers.Receiver().Ready():
		case <-s.reread.Receiver().Ready():
		case <-s.intake.Receiver().Ready():
		case <-s.ticks.Receiver().Ready():
		case <-ctx.Done():
			return context.Cause(ctx)
		}
		closed, err := s.step()
		if err != nil {
			return err
		}
		if closed {
			return s.drain(ctx)
		}
	}
}

// begin is the start of a turn.
func (s *Stage) begin() tracing.Stamp {
	now := s.clock()
	s.core.trails.now = now
	return tracing.Stamp{In: now}
}

// turn takes all that waits, whatever woke the stage: what came at once makes one Ready. closed is the orderly
// end: the intake, which Close closes first, is empty.
func (s *Stage) turn() (closed bool, err error) {
	stamp := s.begin()
	n := s.turnAcks() + s.turnPeers() + s.turnReread()
	taken, closed := s.turnIntake()
	n += taken + s.turnTick()
	if closed {
		return true, nil
	}
	return false, s.finish(n, stamp)
}

// relax tells apply whether it must wake this stage. What it left before it could see that it must is taken now.
func (s *Stage) relax() error {
	for {
		relaxed := s.core.relaxed()
		if s.relaxed.Swap(relaxed) == relaxed || relaxed {
			return nil
		}
		stamp := s.begin()
		n := s.turnAcks()
		if n == 0 {
			return nil
		}
		if err := s.finish(n, stamp); err != nil {
			return err
		}
	}
}

// drain waits for what is still to be acknowledged, hands out what waited for credits, then ends.
func (s *Stage) drain(ctx context.Context) error {
	s.relaxed.Store(false)
	for {
		s.core.impatient = true
		if err := s.finish(0, s.begin()); err != nil {
			return err
		}
		if s.core.idle() {
			return mailbox.ErrClosed
		}
		acks, err := s.acks.Receiver().Receive(ctx, s.acked[:0])
		if err != nil {
			return context.Cause(ctx)
		}
		s.stepAcks(acks)
	}
}

func (s *Stage) turnAcks() int {
	acks, _ := s.acks.Receiver().TryReceive(s.acked[:0]) // never closed
	s.stepAcks(acks)
	return len(acks)
}

func (s *Stage) stepAcks(acks []ack) {
	for i := range acks {
		if acks[i].applied {
			s.core.applied(acks[i].apply)
		} else {
			s.durable = max(s.durable, acks[i].persist.LastIndex)
			s.core.persisted(acks[i].persist)
		}
	}
	clear(acks)
	s.acked = acks
}

func (s *Stage) turnPeers() int {
	heard, _ := s.peers.Receiver().TryReceive(s.heard[:0]) // closed together with the intake, which tells
	for i := range heard {
		s.core.peer(heard[i])
	}
	clear(heard)
	s.heard = heard
	return len(heard)
}

func (s *Stage) turnReread() int {
	answers, _ := s.reread.Receiver().TryReceive(s.answers[:0]) // closed together with the intake, which tells
	for i := range answers {
		s.core.reread(answers[i])
	}
	clear(answers)
	s.answers = answers
	return len(answers)
}

func (s *Stage) turnIntake() (n int, closed bool) {
	taken, err := s.intake.Receiver().TryReceive(s.taken[:0])
	for i := range taken {
		switch in := &taken[i]; {
		case in.term != 0 && in.transferee != 0:
			s.core.transferIn(in.term, in.transferee)
		case in.term != 0:
			s.core.proposeAs(in.term, in.entries)
		case in.entries != nil:
			s.core.propose(in.entries)
		case in.guarded != nil:
			s.core.proposeGuarded(in.guarded)
		case in.round != 0:
			s.core.read(in.round)
		case in.transferee != 0:
			s.core.transfer(in.transferee)
		case in.offer != nil:
			s.core.offered(in.offer)
		case in.withdrawn != 0:
			s.core.withdrawn(in.withdrawn)
		case in.forget:
			s.core.forget()
		case in.resigned != 0:
			s.core.replace(in.resigned)
		case in.campaign != 0:
			s.core.succeed(in.campaign)
		case in.room != nil:
			s.core.resize(*in.room)
		case in.unsynced != nil:
			s.core.set.UnsyncedBytesMax = *in.unsynced
		case in.advance != 0:
			s.core.advance(in.advance)
		case in.observed != nil:
			s.published.status.Store(s.core.status())
			close(in.observed)
		default:
			panic("replicate: empty intake message")
		}
	}
	clear(taken)
	s.taken = taken
	return len(taken), errors.Is(err, mailbox.ErrClosed)
}

func (s *Stage) turnTick() int {
	ticked, _ := s.ticks.Receiver().TryReceive(s.ticked[:0])
	if len(ticked) > 0 {
		s.readRetention()
		s.core.tick(s.clock(), int64(s.cfg.Tick))
		status := s.core.status()
		s.published.status.Store(status)
		s.published.extraTimeouts.Store(int64(s.core.stretch() - 1))
		s.published.needsDisk.Store(s.core.needsDisk())
		s.gates.window.Set(pausedFollowers(status))
	}
	s.ticked = ticked
	return len(ticked)
}

func (s *Stage) readRetention() {
	if s.cfg.Retention != nil {
		s.core.set.Retention = s.cfg.Retention()
	}
}

// finish drains raft and delivers what the turn gave. depth is the number of inputs of the turn.
func (s *Stage) finish(depth int, stamp tracing.Stamp) error {
	c := s.core
	c.ready()
	s.published.update(c)
	if s.cfg.Stored != nil {
		s.cfg.Stored(c.stored)
	}
	if err := s.deliver(&c.out); err != nil {
		return err
	}
	if c.out.entries > 0 {
		stamp.Term, stamp.First, stamp.Last = c.standing.Term, c.out.first, c.out.last
		if !c.standing.Leading {
			stamp.Peer = c.standing.Leader
		}
	}
	stamp.Count, stamp.Bytes, stamp.Depth = int32(max(c.out.entries, depth)), c.out.bytes, int32(depth)
	stamp.Out = s.clock()
	s.cfg.Meter.Record(stamp)
	c.out.confirmed.In, c.out.confirmed.Out = stamp.In, stamp.Out
	c.trails.Heartbeat.Record(c.out.confirmed)
	s.measure(stamp.Out)
	c.reset()
	return nil
}

// measure follows what this member leads into the log until it is committed. It comes at the end of a turn.
func (s *Stage) measure(now int64) {
	c := s.core
	if s.durable != 0 {
		s.awaited.persisted(s.durable, now)
		s.durable = 0
	}
	if c.out.entries > 0 && c.standing.Leading {
		s.awaited.append(c.standing.Term, c.out.last, now)
	}
	s.waits = s.awaited.committed(c.commit, now, s.waits[:0])
	for _, w := range s.waits {
		c.noteQuorumWait(w.quorum)
		s.cfg.Metrics.Quorum.Observe(w.quorum.Seconds())
		s.cfg.Metrics.Commit.Observe(w.commit.Seconds())
	}
	for _, a := range c.out.acked {
		s.ackedBy(a.from).Observe(a.took.Seconds())
	}
}

// ackedBy is the meter of a follower's acknowledgements.
func (s *Stage) ackedBy(id uint64) tracing.Observer {
	o := s.ackTimes[id]
	if o == nil {
		if s.ackTimes == nil {
			s.ackTimes = make(map[uint64]tracing.Observer)
		}
		maps.DeleteFunc(s.ackTimes, func(id uint64, _ tracing.Observer) bool { return !s.core.within(id) })
		o = s.cfg.Metrics.Acked(id)
		s.ackTimes[id] = o
	}
	return o
}

// deliver sends what one turn gave; nothing of it waits.
func (s *Stage) deliver(o *output) error {
	if o.standing {
		s.stand(o.lostLeader)
	}
	for i := range o.sends {
		s.core.unsent(s.cfg.Peers.Send(o.sends[i].to, o.sends[i].msgs))
	}
	for i := range o.appends {
		if err := s.cfg.Persist.Append(o.appends[i]); err != nil {
			return fmt.Errorf("hand %d entries to persist: %w", len(o.appends[i].Entries), err)
		}
	}
	if o.checkpoint != nil {
		if err := s.cfg.Persist.Checkpoint(*o.checkpoint); err != nil {
			return fmt.Errorf("hand a checkpoint to persist: %w", err)
		}
	}
	if err := s.deliverWork(o.work); err != nil {
		return err
	}
	for i := range o.refusals {
		s.cfg.Propose.Refuse(o.refusals[i].entries, o.refusals[i].why)
	}
	for _, g := range o.guarded {
		g.change.proposed <- g.proposed
	}
	if o.round != 0 {
		s.cfg.Propose.ReadIndexed(o.round, o.index)
	}
	if len(o.results) > 0 {
		s.cfg.Propose.Complete(o.results)
	}
	if o.reread != nil {
		if err := s.cfg.Reader.Reread(*o.reread); err != nil {
			return fmt.Errorf("request entries from index %d: %w", o.reread.First, err)
		}
	}
	if o.unreadable != nil {
		s.log.Warn("entries that a follower needs cannot be read from the log; it will be sent a snapshot", zap.Error(o.unreadable))
	}
	if o.wantSnapshot {
		s.cfg.Apply.WantSnapshot()
	}
	if o.spent != 0 {
		s.cfg.Apply.SnapshotSpent(o.spent)
	}
	if s.cfg.Noticed != nil {
		for i := range o.noticed {
			s.cfg.Noticed.Noticed(o.noticed[i].context, o.noticed[i].term, o.noticed[i].index)
		}
	}
	if o.losses > 0 {
		s.cfg.Metrics.LeaderLosses.Add(float64(o.losses))
	}
	if o.forgot != 0 && s.cfg.Failover != nil {
		s.cfg.Failover.Forgot(o.forgot)
	}
	s.meter(o)
	return nil
}

// meter brings the gauges and counters up to date.
func (s *Stage) meter(o *output) {
	s.gates.set(s.core)
	if index := s.core.commit; index != s.commit {
		s.commit = index
		s.cfg.Metrics.Committed.Set(float64(index))
	}
	l := s.core.log
	if b := l.unapplied; b != s.backlog {
		s.backlog = b
		s.cfg.Propose.Backlog(b)
		s.cfg.Metrics.Backlog.Set(float64(b))
	}
	if b := l.bytes + l.past.windowBytes; b != s.logBytes {
		s.logBytes = b
		s.cfg.Metrics.LogBytes.Set(float64(b))
		s.cfg.Metrics.LogEntries.Set(float64(len(l.entries)))
	}
	if b := l.appliedUnsynced(); b != s.unsynced {
		s.unsynced = b
		s.cfg.Metrics.Unsynced.Set(float64(b))
	}
	if b := l.past.bytes; b != s.past {
		s.past = b
		s.cfg.Metrics.PastBytes.Set(float64(b))
	}
	if o.rereadBytes > 0 {
		s.cfg.Metrics.RereadBytes.Add(float64(o.rereadBytes))
	}
	if o.dropped > 0 {
		s.cfg.Metrics.MsgAppDropped.Add(float64(o.dropped))
	}
	if o.late > 0 {
		s.cfg.Metrics.HeartbeatLate.Add(1)
		s.log.Warn("leader failed to send out heartbeat on time; took too long, leader is overloaded likely from slow disk",
			zap.Duration("heartbeat-interval", s.cfg.Tick),
			zap.Duration("expected-duration", lateHeartbeatTicks*s.cfg.Tick),
			zap.Duration("exceeded-duration", time.Duration(o.late)))
	}
}

func (s *Stage) deliverWork(work []pendingWork) error {
	for i := range work {
		var err error
		if work[i].snapshot != nil {
			err = s.cfg.Apply.Install(Install{work[i].snapshot})
		} else {
			err = s.cfg.Apply.Apply(work[i].batch)
		}
		if err != nil {
			return fmt.Errorf("hand %d entries to apply: %w", len(work[i].batch.Entries), err)
		}
	}
	return nil
}

// stand tells the new standing to propose, the log and the gauges.
func (s *Stage) stand(lost uint64) {
	st := s.core.standing
	s.cfg.Propose.Standing(st)
	if st.Leader != lost {
		id := s.cfg.ID
		switch {
		case st.Leader == 0:
			s.raft.Infof("raft.node: %x lost leader %x at term %d", id, lost, st.Term)
		case lost == 0:
			s.raft.Infof("raft.node: %x elected leader %x at term %d", id, st.Leader, st.Term)
		default:
			s.raft.Infof("raft.node: %x changed leader from %x to %x at term %d", id, lost, st.Leader, st.Term)
		}
	}
	if st.Leader != 0 && st.Leader != s.sent.Leader {
		s.cfg.Metrics.LeaderChanges.Add(1)
	}
	s.cfg.Metrics.HasLeader.Set(meter.Bool(st.Leader != 0))
	s.cfg.Metrics.IsLeader.Set(meter.Bool(st.Leading))
	s.sent = st
}

// catch turns raft's panic about an impossible state into the stage's error. Other panics pass.
func catch(err *error) {
	switch p := recover().(type) {
	case nil:
	case raftPanic:
		*err = p
	default:
		panic(p)
	}
}

// TickAge returns how long ago the loop handled a tick; a long time when it never did.
func (s *Stage) TickAge() time.Duration { return s.published.tickAge(s.clock()) }
