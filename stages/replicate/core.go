package replicate

import (
	"fmt"
	"maps"
	"slices"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
	"go.etcd.io/raft/v3/tracker"

	"sluice/stages/wire"
	"sluice/tracing"
)

// core is the raft loop without its mailboxes: every method steps raft with one input, ready then drains
// raft into out. raft and the log are deterministic but for the election timeouts.
type core struct {
	set  Settings
	node *raft.RawNode
	log  *log
	out  output

	// As raft's last Ready told.
	standing  Standing
	commit    uint64
	hurry     bool // the only voter has not campaigned yet: it need not wait for an election timeout
	alone     bool // the only voter is this member
	single    bool // there is no other member, not even a learner
	confAfter uint64
	// confAfter is the applied index from which on raft takes a conf change: before, it would turn it into
	// an empty entry and nobody would answer. confStepped says that one was stepped since the last Ready.
	confStepped bool

	appends     []pendingAppend // without a credit; a second one only behind a received snapshot
	work        []pendingWork   // without a credit
	credits     struct{ persist, apply int }
	inFlight    []write // oldest first
	appendBytes int64   // of entries pending or in flight to persist

	// Of the last hard state given to persist, or about to be.
	loggedTerm, loggedVote, loggedCommit uint64
	impatient                            bool // the next flush keeps back no append

	gate     confGate
	promised promise
	asked    bool // since the last Ready a MsgApp has come whose answer may be news to the leader

	sentAppends  map[uint64]*sentAppends // by follower
	receivedLast uint64                  // the highest index in the MsgApps since the last Ready
	throttle     throttle
	applyWait    applyWait
	bound        boundProposals
	leaderStream leaderStream
	honoursTerms func(id uint64) bool // see Config.HonoursTerms
	ledAt        int                  // ticks when this member last became leader

	syncedTerm      uint64          // in the WAL
	stored          uint64          // see advanceStored; it never falls
	unsentResponses int             // that wait for a write, including those that a later one has replaced
	stableMessage   *raftpb.Message // reused by stabilize

	checkpoint  *raftpb.Snapshot // asked for, not yet handed over
	checkpoints int              // handed over, not acknowledged: 0 or 1
	held        []held
	heldBytes   int64
	mute        bool   // since the last tick a proposal has not got away to the leader
	muteFor     int    // ticks in a row at which that was so
	restored    uint64 // index of the last received snapshot: conf changes up to it are in its configuration
	conf        *raftpb.ConfState
	outside     bool                 // this member is not in conf
	leaderLeft  bool                 // the leader is not in conf: nothing reaches it any more
	sending     map[uint64]*transfer // by follower
	retries     retries              // of failed transfers
	cutAt       uint64               // applied index of the last cut
	wantedAt    uint64               // applied index when the snapshot that is being made was asked for
	wantedFor   int                  // ticks until that no longer counts, 0 when none is
	reading     bool                 // a Reread is out
	readFor     uint64               // for which follower the last one was
	readFirst   uint64               // from which entry
	forgetAfter int                  // ticks until a leader may be forgotten again
	outageTicks int                  // ticks until the log is no longer kept for a voter that was down
	resigning   int                  // ticks for which the leader's resignation can still take effect

	trackerConfig tracker.Config // conf, as status reports it

	poll     poll
	losses   losses
	pacing   pacing
	backoff  backoff
	bootTerm uint64

	logger            raft.Logger
	unconfirmedCommit uint64            // the commit index at boot, until a leader has sent one that is as high; then 0
	challengedAt      int64             // lastTick at the latest challenge
	contradicted      map[uint64]uint64 // by member: the last term in which it led with a log that contradicts this one

	lastTick  int64  // when, 0 before the first
	frozen    bool   // a tick came late and leadership was not confirmed since
	frozenTil uint64 // the read round that confirms it, first asked after the freeze; 0 until one is stepped
	round     uint64 // newest read round stepped

	announced    uint64            // by this member, in the term that it leads; otherwise 0
	quorumWait   int64             // the recent mean; see noteQuorumWait
	announcement announcement      // by its leader
	heldIndexes  []*raftpb.Message // responses to read requests; see holdIndex

	ticks   int            // since the start
	heardAt map[uint64]int // by member: ticks at its last message to this member as leader

	check       func(Change) (wait bool, err error) // see Config.Check
	responses   uint64                              // counts the followers' responses to this member as leader
	respondedAt map[uint64]uint64                   // by member: that count at its last response

	trails trails
}

// output is what one turn wants sent. Slices are reused by the next turn, their contents are not.
type output struct {
	appends      []Append
	checkpoint   *Checkpoint
	work         []pendingWork
	sends        []send
	refusals     []refusal
	results      []wire.Result
	guarded      []guardedOutcome
	round, index uint64 // newest confirmed read round, 0 for none
	standing     bool   // core.standing changed
	lostLeader   uint64 // the leader before the change
	wantSnapshot bool
	reread       *Reread // nil for none
	unreadable   error   // why the past was given up
	rereadBytes  int64   // taken in
	spent        uint64  // index of a snapshot that no follower needs any more, 0 for none
	noticed      []noticed
	acked        []acked
	confirmed    tracing.Stamp // heartbeats of read rounds that are answered; without its times
	losses       int           // elections that no transfer had asked for
	forgot       uint64        // term whose leader was forgotten because it has died or resigned, 0 for none
	dropped      int           // MsgApps
	late         int64         // by how many nanoseconds a leader's heartbeat was late, 0 for not
	first, last  uint64        // indexes appended
	entries      int
	bytes        int64
}

type send struct {
	to   uint64
	msgs []*raftpb.Message
}

type refusal struct {
	entries []*raftpb.Entry
	why     Refusal
}

// pendingWork is a Batch, or an Install when snapshot is not nil.
type pendingWork struct {
	batch    Batch
	snapshot *raftpb.Snapshot
	owned    bool // batch's slices are ours to append to
}

type pendingAppend struct {
	Append
	owned   bool // the slices are ours to append to
	patient bool // see core.patient
	votes   bool // has a new term or vote
	bytes   int64
	last    uint64 // see write

	responses int // its part of core.unsentResponses
}

func newCore(set Settings, b Boot, l raft.Logger) (*core, error) {
	set = set.withDefaults()
	lg, err := newLog(b)
	if err != nil {
		return nil, err
	}
	c := &core{set: set, log: lg, sending: make(map[uint64]*transfer), heardAt: make(map[uint64]int)}
	c.check, c.respondedAt = func(Change) (bool, error) { return false, nil }, make(map[uint64]uint64)
	c.sentAppends = make(map[uint64]*sentAppends)
	c.pacing.missed = b.HardState.GetCommit()
	c.credits.persist, c.credits.apply = set.PersistCredits, set.ApplyCredits
	c.stableMessage = &raftpb.Message{
		Type: raftpb.MsgStorageAppendResp.Enum(), From: new(raft.LocalAppendThread), To: new(set.ID),
		Index: new(uint64), LogTerm: new(uint64),
	}
	c.node, err = raft.NewRawNode(&raft.Config{
		ID: set.ID, ElectionTick: set.ElectionTicks, HeartbeatTick: heartbeatTicks, Storage: lg,
		AsyncStorageWrites: true, CheckQuorum: true, PreVote: set.PreVote,
		MaxSizePerMsg: messageBytesMax, MaxInflightMsgs: inflightMessages, MaxInflightBytes: set.inflightBytes(),
		MaxCommittedSizePerReady: set.applyingBytes(), MaxUncommittedEntriesSize: set.UncommittedBytesMax,
		Logger: l,
	})
	if err != nil {
		return nil, fmt.Errorf("start raft: %w", err)
	}
	conf := lg.confState
	if len(b.Peers) > 0 {
		if err := c.node.Bootstrap(b.Peers); err != nil {
			return nil, fmt.Errorf("bootstrap raft with %d members: %w", len(b.Peers), err)
		}
		conf = &raftpb.ConfState{}
		for _, p := range b.Peers {
			conf.Voters = append(conf.Voters, p.ID)
		}
	}
	c.configured(conf)
	c.hurry = c.alone || len(conf.GetVoters()) == 0 // without voters: the first ones stand in the log's committed entries
	st := c.node.BasicStatus()
	c.commit, c.standing.Term = st.GetCommit(), st.GetTerm()
	c.bootTerm, c.syncedTerm = st.GetTerm(), lg.hardState.GetTerm()
	c.logger, c.unconfirmedCommit, c.contradicted = l, c.commit, make(map[uint64]uint64)
	c.advanceStored()
	c.gate.append(b.Entries)
	c.gate.synced(lg.hardState.GetCommit())
	lg.committedTo(lg.hardState.GetCommit())
	c.trails.committed = c.commit
	c.loggedTerm, c.loggedVote, c.loggedCommit = lg.hardState.GetTerm(), lg.hardState.GetVote(), c.commit
	c.standing.CommittedTerm, _ = lg.Term(c.commit)
	return c, nil
}

// configured takes raft's configuration at boot, and each new one.
func (c *core) configured(conf *raftpb.ConfState) {
	voters := conf.GetVoters()
	c.alone = len(voters) == 1 && voters[0] == c.set.ID
	c.conf, c.trackerConfig = conf, c.node.Status().Config
	c.outside = !c.within(c.set.ID)
	c.leaderLeft = c.standing.Leader != 0 && !c.within(c.standing.Leader)
	c.single = c.alone && len(conf.GetLearners())+len(conf.GetVotersOutgoing()) == 0
	c.trails.forget(c.within)
	maps.DeleteFunc(c.heardAt, func(id uint64, _ int) bool { return !c.within(id) })
	maps.DeleteFunc(c.respondedAt, func(id, _ uint64) bool { return !c.within(id) })
	maps.DeleteFunc(c.contradicted, func(id, _ uint64) bool { return !c.within(id) })
	maps.DeleteFunc(c.sentAppends, func(id uint64, _ *sentAppends) bool { return !c.within(id) })
	c.checkOffer()
}

// within says whether id is in the configuration, as far as this member knows one.
func (c *core) within(id uint64) bool {
	return len(c.conf.GetVoters()) == 0 || slices.Contains(c.conf.GetVoters(), id) ||
		slices.Contains(c.conf.GetLearners(), id)
}

// propose steps one batch: normal entries, or one conf change alone.
func (c *core) propose(entries []*raftpb.Entry) { c.submit(c.newHeld(entries, 0)) }

// proposeAs steps a batch only if this member leads in term. What raft drops is dropped: it is decided anew.
func (c *core) proposeAs(term uint64, entries []*raftpb.Entry) {
	if c.leadsIn(term) {
		_ = c.node.Step(&raftpb.Message{Type: raftpb.MsgProp.Enum(), From: new(c.set.ID), Entries: entries})
	}
}

func (c *core) refuse(entries []*raftpb.Entry, why Refusal) {
	c.out.refusals = append(c.out.refusals, refusal{entries, why})
}

// untried says that this member leads and has committed nothing in its term, or that the Ready that tells has not
// been taken yet: raft may have been elected in this very turn, by what came before.
func (c *core) untried() bool {
	return c.leads() && (!c.stoodUp() || c.standing.CommittedTerm != c.standing.Term)
}

// deposed says that this member still leads though it was removed, and that one voter is left. raft takes that one for
// the leader and answers reads without asking anybody, while the voter may have been elected and have committed more.
func (c *core) deposed() bool { return c.outside && len(c.conf.GetVoters()) == 1 && c.leads() }

// leads says whether raft leads now. Standing tells it only after the turn's Ready, see stoodUp.
func (c *core) leads() bool { return c.node.BasicStatus().RaftState == raft.StateLeader }

// stoodUp says whether the Ready that tells of a leadership in the present term has been taken.
func (c *core) stoodUp() bool {
	return c.standing.Leading && c.standing.Term == c.node.BasicStatus().GetTerm()
}

// tick advances raft's clock by one. now is monotonic nanoseconds, every is the heartbeat interval.
func (c *core) tick(now, every int64) {
	if gap := now - c.lastTick; c.lastTick != 0 {
		if c.standing.Leading && !c.alone && gap > lateHeartbeatTicks*every {
			c.out.late = gap - lateHeartbeatTicks*every
		}
		if gap > freshTicks*every {
			c.frozen, c.frozenTil = true, 0
		}
	}
	c.lastTick = now
	c.ticks++
	c.forgetAfter = max(c.forgetAfter-1, 0)
	c.impatient = true
	c.tickRaft()
	c.payDebt(c.allowanceBytes())
	c.applyWait.tick(c.log)
	c.noteStalledApply()
	c.watchTransfers()
	c.watchResignation()
	c.watchOutage()
	c.pauseSilentFollowers()
	c.closeWindow()
	c.wantedFor = max(c.wantedFor-1, 0)
	c.giveUp()
	c.expireBound()
	c.watchLeaderStream()
}

// persisted takes persist's acknowledgement.
func (c *core) persisted(a PersistAck) {
	if a.Appends > len(c.inFlight) {
		panic(fmt.Sprintf("replicate: %d appends acknowledged, %d in flight", a.Appends, len(c.inFlight)))
	}
	for _, w := range c.inFlight[:a.Appends] {
		c.appendBytes -= w.bytes
		c.unsentResponses -= w.responses
		c.log.syncedTo(w.last)
		c.syncedTerm = max(c.syncedTerm, w.term)
		if w.votes || w.bytes > 0 {
			c.backoff.sync = c.ticks - w.began
		}
		for _, m := range c.gate.synced(w.commit) {
			c.send(m)
		}
	}
	c.inFlight = append(c.inFlight[:0], c.inFlight[a.Appends:]...)
	c.credits.persist += a.Appends
	if a.CheckpointIndex != 0 {
		c.checkpoints = 0
		c.cut()
	}
	c.respond(a.Responses)
	c.payDebt(c.throttle.debtBytes)
}

// applied takes apply's acknowledgement.
func (c *core) applied(a ApplyAck) {
	c.credits.apply += a.Batches
	if c.credits.apply > c.set.ApplyCredits {
		panic(fmt.Sprintf("replicate: %d batches acknowledged, credits %d of %d",
			a.Batches, c.credits.apply, c.set.ApplyCredits))
	}
	for _, v := range a.Verdicts {
		if v.Change != nil && a.Index > c.restored {
			c.configured(c.node.ApplyConfChange(v.Change))
		}
		c.out.results = append(c.out.results, v.Result)
	}
	c.respond(a.Responses)
	if a.Checkpoint != nil {
		c.checkpoint = a.Checkpoint
	}
	if c.log.applied >= c.cutAt+cutEvery || c.log.bytes > c.logBytesMax() {
		c.cut()
	}
}

// respond delivers the responses of an acknowledged write to raft or to the peers. They keep their order, except that
// vote requests go first: a pre-vote that this member granted before it became a candidate could otherwise make the
// receiver a candidate too, and split the vote.
func (c *core) respond(msgs []*raftpb.Message) {
	for _, m := range msgs {
		if m.GetType() == raftpb.MsgVote {
			c.send(m)
		}
	}
	for _, m := range msgs {
		switch {
		case m.GetType() == raftpb.MsgVote:
			continue
		case m.GetTo() != c.set.ID:
			c.noteVote(m, m.GetTo())
			c.sendResponse(m)
			continue
		case m.GetType() == raftpb.MsgStorageAppendResp && m.GetSnapshot() != nil:
			c.addWork(pendingWork{snapshot: m.GetSnapshot()})
		case m.GetType() == raftpb.MsgStorageApplyResp:
			if n := len(m.GetEntries()); n > 0 {
				c.log.appliedTo(m.GetEntries()[n-1].GetIndex())
			}
		}
		_ = c.node.Step(m) // refused only when this member was removed meanwhile
	}
}

// cut shortens the log. Every member keeps the newest CatchUpEntries in memory, up to logBytesMax, because it may have
// to send them as a future leader, and its segments may be purged by then. Older entries join the past.
func (c *core) cut() {
	c.log.past.pieceBytes = max(c.set.Retention.SnapshotBytes/piecesMax, 1)
	c.log.cut(c.log.cutIndex(c.set.CatchUpEntries, c.logBytesMax()))
	c.trimPast()
	c.cutAt = c.log.applied
}

// logBytesMax bounds the log as far as it is applied. Without another member nobody will ever ask for an entry:
// one that joins begins with a snapshot, and what follows on that is kept from the moment that it is known.
func (c *core) logBytesMax() int64 {
	if c.single {
		return min(c.set.LogBytesMax, singleBytesMax)
	}
	return c.set.LogBytesMax
}

// relaxedBytes is how much may be appended and not applied before apply's acknowledgements are urgent.
const relaxedBytes = 32 << 10

// relaxed says that nothing here waits for apply: its acknowledgement may be left until the next turn.
func (c *core) relaxed() bool {
	campaigns := c.hurry && c.alone // hurry stays set in a new cluster of several members
	return len(c.work) == 0 && c.credits.apply > 0 && c.checkpoint == nil && !campaigns && len(c.sending) == 0 &&
		c.confAfter <= c.log.applied && c.log.unapplied <= min(relaxedBytes, c.set.BacklogBytes/2)
}
