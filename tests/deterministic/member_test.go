package deterministic

import (
	"context"
	"slices"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	shipped "sluice/runtime/member"
	"sluice/stages/expire"
	"sluice/stages/propose"
	"sluice/stages/replicate"
	"sluice/stages/replicate/peer"
	"sluice/stages/watch"
	"sluice/stages/wire"
)

const (
	tasks  = shipped.TaskCompact + 1
	idsMax = 1 << 20 // of one process
)

// member is a machine: its disk outlives its processes.
type member struct {
	sim      *simulation
	id       uint64
	name     string
	founder  bool
	host     *host // with --initial-cluster-state=auto, the machine; the member is then one ID on one disk
	disk     *disk
	durable  durableLog
	proc     *process      // nil while down
	offUntil time.Duration // it does not start before this time

	syncDelay time.Duration // added to every write of the log

	outvoted  bool   // its next start attempts a repair
	committed uint64 // the log is known to hold the committed entries up to this index durably
}

// process is one run of a member, from a start to a crash. It is the shipped.Observer of that run.
type process struct {
	*member
	stepped     *shipped.Stepped
	propose     *propose.Stepper
	watch       *watch.Stage // nil without readers, like expire
	expire      *expire.Stepper
	ports       shipped.NetworkConfig
	scheduled   [tasks]bool
	stalled     [tasks]time.Duration // until when a task cannot run
	applied     uint64
	readIndex   uint64                   // the highest that it has given to propose or to an older program
	announced   position                 // by it, as a leader
	dueIndexes  map[string]position      // by read-index context: what it had announced when that request arrived
	database    position                 // the last entry in its file
	matched     position                 // the highest index that it has acknowledged, with the leader's term
	unsyncedMax int64                    // --raft-unsynced-bytes
	configured  uint64                   // the index of the membership that raft had after its last step
	firstID     uint64                   // its request IDs and read-index contexts count from here
	unread      []uint64                 // senders of the responses in replicate's inbox
	heard       map[uint64]time.Duration // by member: when replicate last read a response from it
	stored      map[uint64]uint64        // by member: the last entry that it has acknowledged to this process
	contexts    map[string]int           // by read-index context: how many more it has sent than received
	traffic     map[uint64]*traffic      // by member
	program     program
	streams     map[*member]*process // the readers of its streams
	tickedAt    time.Duration        // of the last tick that replicate was given
	muted       bool                 // messages in flight were lost with the process
}

func newProcess(m *member) *process {
	return &process{
		member: m, heard: map[uint64]time.Duration{}, stored: map[uint64]uint64{}, contexts: map[string]int{},
		unsyncedMax: m.sim.unsyncedBytes(), traffic: map[uint64]*traffic{}, dueIndexes: map[string]position{},
		program: pick(m.sim.rng, m.sim.programs...), streams: map[*member]*process{},
	}
}

func (p *process) alive() bool { return p.proc == p }

// start boots the member from its disk. The boot itself may crash.
func (m *member) start() {
	s := m.sim
	if m.host != nil {
		m.host.start()
		return
	}
	if m.proc != nil || s.history.removed(m.id) || s.now < m.offUntil || m.awaitsDonor() {
		return
	}
	if s.chance(s.hazards.crashInBoot) {
		m.disk.fuse = 1 + s.rng.IntN(14)
	}
	p := newProcess(m)
	var err error
	if p.stepped, err = shipped.NewStepped(s.ctx, s.config(p), p); err == nil {
		m.proc = p
	}
	if m.disk.dead {
		m.crash()
		return
	}
	if err != nil {
		s.fail("%s does not start: %v", m.name, err)
		return
	}
	p.begin()
}

// begin checks what the boot has recovered, and starts the stages and their clocks.
func (p *process) begin() {
	s, m := p.sim, p.member
	// IDs come from the wall clock, which may have been set back since the last start.
	startMillis := s.rng.Int64N(1 << 39)
	p.propose = p.stepped.AddPropose(func() int64 { return 1 + int64(s.now) }, startMillis)
	if s.readers != nil {
		p.addReaders()
	}
	p.firstID = m.id<<48 | uint64(startMillis)<<8
	for _, box := range p.stepped.Raft().Mailboxes() {
		box.SetBytesMax(64 << 20) // PeerBytes also sizes the inbox, and the only goroutine cannot wait for room
	}
	p.checkRepair()
	p.checkRecovery()
	p.stepped.SetPersistBatch(s.persistBatch)
	p.noteCommit()
	p.database.index, p.database.term = p.stepped.DatabaseIndex()
	p.stepped.SetNestedStep(func(_ context.Context, task shipped.Task) error { return p.run(task) })
	m.disk.synced = func(frames []byte) {
		m.durable.append(frames)
		s.trace(m.name, "synced term, commit, last", m.durable.term, m.durable.commit, m.durable.last())
		m.checkCommittedKept()
		p.requireSynced("has its database at", p.database)
	}
	p.do(func() error { return p.stepped.Begin(s.ctx) })
	if s.chance(0.5) { // --initial-election-tick-advance
		p.do(func() error { return p.stepped.Raft().Advance(s.ctx, electionTicks-1) })
	}
	p.read() // a late response to the previous process must not satisfy it
	drift := s.upTo(heartbeat/5) - heartbeat/10
	p.every(heartbeat+drift, func() error {
		p.tickedAt = s.now
		p.stepped.Raft().Tick()
		return nil
	})
	p.every(heartbeat, func() error { p.propose.Tick(); return nil })
	p.every(s.batchInterval, func() error { p.stepped.EndBatch(); return nil })
	p.every(6*election, p.stepped.Purge)
	if p.alive() {
		p.publish()
	}
}

func (p *process) every(period time.Duration, op func() error) {
	var repeat func()
	repeat = func() {
		p.do(op)
		if p.alive() {
			p.sim.after(period, repeat)
		}
	}
	p.sim.after(p.sim.upTo(period), repeat)
}

// do runs op if the process is alive, then schedules the tasks that have become runnable.
func (p *process) do(op func() error) {
	if !p.alive() {
		return
	}
	err := op()
	p.checkDatabase()
	if p.disk.dead {
		p.crash()
		return
	}
	if err != nil {
		p.sim.fail("%s stopped: %v", p.name, err)
	}
	p.propose.Deliver()
	for task := range tasks {
		if !p.scheduled[task] && p.stepped.Runnable(task) {
			p.scheduled[task] = true
			delay := p.sim.upTo(p.sim.taskDelay[task])
			if task == shipped.TaskPersist {
				delay += p.syncDelay
			}
			p.sim.after(delay, func() { p.step(task) })
		}
	}
}

func (p *process) step(task shipped.Task) {
	if wait := p.stalled[task] - p.sim.now; wait > 0 {
		p.sim.after(wait, func() { p.step(task) })
		return
	}
	p.scheduled[task] = false
	p.do(func() error { return p.run(task) })
}

// run runs a task, and checks what replicate has done in it.
func (p *process) run(task shipped.Task) error {
	p.sim.counts.steps++
	p.sim.hash = mix(p.sim.hash, uint64(task))
	if task == shipped.TaskReplicate {
		for _, id := range p.unread {
			p.heard[id] = p.sim.now
		}
		p.unread = p.unread[:0]
		defer p.checkReadIndexes()
		defer p.checkCut()
		defer p.noteCommit()
		defer p.checkLeaderCommit(p.stepped.Raft().Committed())
	}
	return p.stepped.Step(p.sim.ctx, task)
}

// stop ends the process without another write.
func (m *member) stop() {
	m.disk.dead = true
	if m.proc != nil {
		m.proc.stepped.Kill()
		m.proc = nil
	}
}

// crash ends the process by a kill or a power loss, and schedules a restart.
func (m *member) crash() {
	s := m.sim
	s.counts.crashes++
	if m.proc != nil {
		m.proc.muted = s.chance(0.5)
		if m.proc.appliedUnsynced() > 0 {
			s.counts.crashesAhead++
		}
	}
	m.stop()
	if s.chance(s.hazards.powerLoss) {
		s.trace(m.name, "power loss")
		m.disk = &disk{logDir: m.disk.logDir, log: m.disk.log.Crash(s.rng)}
	} else {
		s.trace(m.name, "killed")
		m.disk = &disk{logDir: m.disk.logDir, log: m.disk.log.Kill()}
		for _, other := range s.running() {
			other.notify(peer.Input{Gone: m.id})
		}
	}
	s.after(s.upTo(pick(s.rng, heartbeat/10, election, 4*election)), m.start)
}

// crashSoon crashes the process with the given probability, right after the current step or a moment later.
func (p *process) crashSoon(probability float64) {
	if s := p.sim; s.chance(probability) {
		s.after(s.upTo(pick(s.rng, 0, heartbeat/10)), func() {
			if p.alive() {
				p.crash()
			}
		})
	}
}

func (p *process) Standing(st replicate.Standing) {
	if st.Leader == 0 && p.sim.chance(p.sim.hazards.stallInElection) {
		p.stall(shipped.TaskPersist)
	}
	if st.Leading && p.sim.leaders[st.Term] != p {
		p.checkElection(st.Term)
		p.crashSoon(p.sim.hazards.crashAfterElection)
	}
}

func (p *process) Applied(entries []*raftpb.Entry) {
	if len(entries) == 0 {
		p.sim.counts.snapshots++
	}
	for _, e := range entries {
		p.checkApplied(e)
		if e.GetType() == raftpb.EntryConfChange && e.GetTerm() > 1 && e.GetIndex() > p.applied {
			p.crashSoon(p.sim.hazards.crashAfterChange / 2)
		}
	}
	p.checkUnreported()
	p.checkState()
	p.checkUnsynced()
}

// checkUnreported checks the entries that this member is the first to apply, and has not reported. Missed entries go to
// apply in several batches, and only the last one lists them.
func (p *process) checkUnreported() {
	view := p.stepped.View()
	at := position{view.Term, view.Index}
	view.Release()
	var entries []*raftpb.Entry
	for at.index > p.sim.history.last() && p.sim.sightings[at].entry != nil {
		seen := p.sim.sightings[at]
		entries, at = append(entries, seen.entry), position{seen.previousTerm, at.index - 1}
	}
	for _, e := range slices.Backward(entries) {
		p.checkApplied(e)
	}
}

// Refuse takes proposals that replicate gives back. Propose may repeat them, so they must not be committed.
func (p *process) Refuse(entries []*raftpb.Entry, why replicate.Refusal) {
	if why == replicate.Lost {
		p.sim.counts.repeats += len(entries)
	}
	for _, e := range entries {
		if r := p.sim.requests[decode(e).id]; r != nil && r.index != 0 && !*outcomesOnly {
			p.sim.fail("%s refused the request that is entry %d", p.name, r.index)
		}
		p.sim.counts.retries++
	}
}

func (p *process) ReadIndexed(round, index uint64) {
	p.sim.trace(p.name, "read index", index)
	p.readIndex = max(p.readIndex, index)
	if round > p.firstID+idsMax && !*outcomesOnly {
		p.sim.fail("stale read: %s accepted a read index that it never requested", p.name)
	}
}

func (p *process) Complete([]wire.Result) {}
func (p *process) Backlog(int64)          {}
