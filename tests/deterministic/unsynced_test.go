package deterministic

import (
	"slices"
	"testing"
	"time"

	shipped "sluice/runtime/member"
)

// This file has the faults and checks for entries that a member applies before its own sync.

// entryOverhead is what an entry counts beyond its data.
const entryOverhead = 128

// volumeTasks are all that wait for a member's volume.
var volumeTasks = []shipped.Task{
	shipped.TaskPersist, shipped.TaskReread, shipped.TaskCommit, shipped.TaskFlush, shipped.TaskSnapshot,
}

// unsyncedBytes returns the --raft-unsynced-bytes of a process that is starting. Members differ, and so do restarts.
func (s *simulation) unsyncedBytes() int64 {
	if s.base.UnsyncedBytes != 0 {
		return max(s.base.UnsyncedBytes, 0)
	}
	return pick[int64](s.rng, 0, 3*entryOverhead, 4<<10, 16<<20, 16<<20, 16<<20)
}

// stallUnderLoad stalls the log, or the whole volume, while clients write. It returns a time within the stall.
func (p *process) stallUnderLoad() time.Duration {
	s := p.sim
	p.stall(pick(s.rng, volumeTasks, []shipped.Task{shipped.TaskPersist, shipped.TaskFlush, shipped.TaskSnapshot})...)
	length := max(p.stalled[shipped.TaskPersist]-s.now, 0)
	for range 1 + s.rng.IntN(6) {
		s.after(s.upTo(length), func() { p.write(pick(s.rng, 1, 3)) })
	}
	return s.upTo(length)
}

// slowDown makes this member's log slower than the others' for a while, and gives it writes.
func (p *process) slowDown() {
	s, m := p.sim, p.member
	delay, length := pick(s.rng, heartbeat/2, 2*heartbeat, election), s.healAt-s.now
	m.syncDelay += delay
	s.after(length, func() { m.syncDelay -= delay })
	for range 8 {
		s.after(s.upTo(length), func() { p.write(1) })
	}
}

// inStall returns the disruption that runs act in the middle of a stall.
func inStall(act func(*process)) func(*process) {
	return func(p *process) {
		p.sim.after(p.stallUnderLoad(), func() {
			if p.alive() {
				act(p)
			}
		})
	}
}

// writeInIsolation gives a leader entries that its successor replaces, often while they still wait for a stalled log.
// The log is slow afterwards, so the old entries are synced well before the new ones.
func (p *process) writeInIsolation() {
	s, m := p.sim, p.member
	back := min(s.now+3*election+s.upTo(election), s.healAt)
	for _, other := range s.members {
		s.link(m, other).cutUntil, s.link(other, m).cutUntil = back, back
	}
	for range 1 + s.rng.IntN(4) {
		s.after(s.upTo(heartbeat), func() { p.write(pick(s.rng, 1, 6, 12)) })
	}
	s.after(s.upTo(pick(s.rng, 0, 0, heartbeat, 3*election)), func() {
		until := min(back+s.upTo(2*election), s.healAt)
		p.stalled[shipped.TaskPersist], p.stalled[shipped.TaskFlush] = until, s.healAt
	})
	s.after(back-s.now, func() {
		p.slowDown()
		for _, other := range s.running() {
			other.write(2)
		}
	})
}

// backUp takes a snapshot as a backup does.
func (p *process) backUp() {
	p.do(func() error {
		index, term, err := p.stepped.BackUp(p.sim.ctx)
		if err == nil {
			p.sim.counts.backups++
			p.requireSynced("took a backup at", position{term, index})
		}
		return err
	})
}

func (m *member) requireSynced(action string, at position) {
	if !m.durable.has(at.index, at.term) && !*outcomesOnly {
		m.sim.fail("%s %s entry %+v, ahead of its WAL %+v", m.name, action, at, m.durable)
	}
}

// checkDatabase requires that the WAL has the database's last entry, and a term in which that cannot be replaced.
func (p *process) checkDatabase() {
	s := p.sim
	index, term := p.stepped.DatabaseIndex()
	if index == p.database.index {
		return
	}
	p.database = position{term, index}
	p.requireSynced("committed its database at", p.database)
	if term <= 1 || *outcomesOnly {
		return
	}
	for known, commit := range s.commitByTerm {
		if known <= p.durable.term && commit >= index {
			return
		}
	}
	s.fail("%s committed its database at entry %d, with only term %d in its WAL: a deposed leader can replace it",
		p.name, index, p.durable.term)
}

// noteCommit records the term in which this member knows its commit index.
func (p *process) noteCommit() {
	raft, known := p.stepped.Raft(), p.sim.commitByTerm
	term := raft.Standing().Term
	known[term] = max(known[term], raft.Committed())
}

// checkCut requires that only synced entries leave memory. A received snapshot can be ahead of the applied index.
func (p *process) checkCut() {
	if first, _ := p.stepped.Raft().Log(); first-1 <= p.applied {
		p.requireSynced("cut its log at", position{p.sim.history[first-1].entry.GetTerm(), first - 1})
	}
}

// appliedUnsynced returns the size of the applied entries that the WAL lacks.
func (p *process) appliedUnsynced() (bytes int64) {
	for index := p.applied; index > 0; index-- {
		e := p.sim.history[index].entry
		if p.durable.has(index, e.GetTerm()) {
			break
		}
		bytes += int64(len(e.GetData())) + entryOverhead
	}
	return bytes
}

func (p *process) checkUnsynced() {
	if bytes := p.appliedUnsynced(); bytes > p.unsyncedMax {
		p.sim.fail("%s has applied %d bytes before they were durable, and its limit is %d", p.name, bytes, p.unsyncedMax)
	}
}

// checkMajority requires that an acknowledged entry is synced on a majority. Its leader may have used the membership
// before the last change, which it had not applied yet.
func (p *process) checkMajority(at position) {
	s := p.sim
	var tried []*membership
	for index := s.history.last(); index > 0; index-- {
		m := s.history[index].membership
		if s.onQuorum(m, at) {
			return
		}
		if index < at.index && !slices.Contains(tried, m) {
			tried = append(tried, m)
		}
		if len(tried) == 2 {
			break
		}
	}
	s.fail("%s acknowledged entry %d before it was durable on a majority", p.name, at.index)
}

// deposeStalledLeaders repeats writeInIsolation on the leader of an otherwise healthy cluster. The main scenario seldom
// gets as far: a leader with several writes in flight, of which the first ones are replaced and synced before the rest.
func (s *simulation) deposeStalledLeaders() (err error) {
	defer s.finish(&err)
	s.draw()
	s.addFounders(3)
	s.hazards, s.healAt = hazards{powerLoss: 1}, 20*election
	s.persistBatch = pick(s.rng, 0, 1, 1, 2)
	s.batchInterval = heartbeat
	for _, m := range s.members {
		m.start()
	}
	s.repeat(election, (*process).serveClient)
	for s.err == nil && s.now < s.healAt-8*election {
		s.runFor(election)
		running := s.running()
		if i := slices.IndexFunc(running, func(p *process) bool { return p.stepped.Raft().Standing().Leading }); i >= 0 {
			running[i].writeInIsolation()
			s.runFor(4*election + s.upTo(4*election))
			running[i].crashSoon(0.3)
		}
	}
	s.runFor(s.healAt - s.now)
	s.heal()
	return nil
}

func TestReplacedEntriesDoNotCountAsSynced(t *testing.T) {
	r := newRunner(t)
	for seed := *firstSeed; seed < *firstSeed+max(*seeds/4, 1); seed++ {
		if _, err := r.runWith(seed, (*simulation).deposeStalledLeaders); err != nil {
			t.Fatalf("seed %d: %v", seed, err)
		}
	}
	t.Logf("%+v", r.counts)
}

// callsThatWait stalls the volume of one member of a healthy cluster, and sends writes and reads through all members.
// It returns the number of unfinished calls at the end of the stall, for the stalled member and for the others.
func (s *simulation) callsThatWait(leader, handsOver bool) (stalled, others int, err error) {
	defer s.finish(&err)
	s.draw()
	s.addFounders(3)
	s.hazards, s.healAt, s.latency = hazards{}, 0, heartbeat/100
	for task := range s.taskDelay {
		s.taskDelay[task] = heartbeat / 100
	}
	s.base.BufferBytes, s.base.CatchUpEntries, s.base.LogBytes = 0, 1000, 0
	s.valueBytesMax = 8
	s.heal()
	s.runFor(election)
	running := s.running()
	victim := running[slices.IndexFunc(running, func(p *process) bool {
		return p.stepped.Raft().Standing().Leading == leader
	})]
	for _, task := range volumeTasks {
		victim.stalled[task] = s.now + 5*election
	}
	if handsOver {
		victim.write(1)
		successor := running[slices.IndexFunc(running, func(p *process) bool { return p != victim })]
		victim.do(func() error { return victim.stepped.Raft().Transfer(s.ctx, successor.id) })
		s.runFor(election)
		if !successor.stepped.Raft().Standing().Leading {
			s.fail("%s has not taken over", successor.name)
		}
	}
	calls := map[*process][]*request{}
	for range 8 {
		for _, p := range running {
			calls[p] = append(calls[p], p.write(1))
		}
		s.runFor(heartbeat / 2)
		for _, p := range running {
			calls[p] = append(calls[p], p.read())
		}
		s.runFor(heartbeat / 2)
	}
	s.runFor(2 * heartbeat)
	for p, list := range calls {
		waiting := len(slices.DeleteFunc(list, func(r *request) bool { return r.acknowledged }))
		if p == victim {
			stalled += waiting
		} else {
			others += waiting
		}
	}
	return stalled, others, nil
}

func TestNoCallWaitsForOneStalledVolume(t *testing.T) {
	r := newRunner(t)
	for _, c := range []struct {
		unsyncedBytes int64 // negative for 0
		least, most   int   // of the 16 calls through the stalled member that wait
	}{{16 << 20, 0, 0}, {2 << 10, 1, 15}, {-1, 16, 16}} {
		for seed := *firstSeed; seed < *firstSeed+6; seed++ {
			var stalled, others int
			_, err := r.runWith(seed, func(s *simulation) (err error) {
				s.base.UnsyncedBytes = c.unsyncedBytes
				stalled, others, err = s.callsThatWait(seed%3 != 0, seed%3 == 2)
				return err
			})
			if err != nil || others != 0 || stalled < c.least || stalled > c.most {
				t.Errorf("seed %d, %d unsynced bytes: %d calls wait on the stalled member and %d on the others; error %v",
					seed, c.unsyncedBytes, stalled, others, err)
			}
		}
	}
}
