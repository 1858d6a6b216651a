package autodefrag

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"
)

const simulationStep = 250 * time.Millisecond

// phase is how far a simulated member is in Worker.review.
type phase int

const (
	idle phase = iota
	fetching
	copying
)

type simulatedMember struct {
	core
	size
	peer         peer // what it announces
	down, fenced bool
	etcd         bool // raises alarms, but announces nothing and never defragments

	phase       phase
	plan        plan
	cached      []peer // from the last poll
	fetched     []peer
	attempt     attempt
	lastRoutine time.Time
}

// simulation steps the members in a random order. A member's requests to its peers are separate steps.
type simulation struct {
	*rand.Rand
	now     time.Time
	quota   int64
	members []*simulatedMember
	alarms  []uint64
	leader  uint64
	faults  bool
	// skipFetch plants a bug: members trust their cached statuses.
	skipFetch bool

	copies, raised int
	err            error
}

func newSimulation(seed uint64) *simulation {
	s := &simulation{Rand: rand.New(rand.NewPCG(seed, 0)), now: epoch, leader: 1, faults: true}
	s.quota = []int64{mib, 16 * mib, 400 * mib, 8192 * mib}[s.IntN(4)]
	for i := range uint64(1 + s.IntN(5)) {
		m := &simulatedMember{core: core{id: i + 1, quota: s.quota}, etcd: i > 0 && s.IntN(8) == 0}
		m.peer.id, m.size = m.id, size{32 << 10, 32 << 10}
		s.members = append(s.members, m)
	}
	return s
}

func (s *simulation) failf(format string, args ...any) {
	if s.err == nil {
		s.err = fmt.Errorf("after %v: %w", s.now.Sub(epoch), fmt.Errorf(format, args...))
	}
}

// write grows the files by slightly different amounts, so that the members reach the quota at different times.
func (s *simulation) write(bytes int64) {
	if len(s.alarms) > 0 {
		return
	}
	for _, m := range s.members {
		m.inUse += bytes + s.Int64N(bytes/8+1)
		m.total = max(m.total, m.inUse)
		if m.total >= s.quota && !m.down {
			s.alarms = append(s.alarms, m.id)
			s.raised++
		}
	}
}

func (s *simulation) compact(keepPercent int64) {
	for _, m := range s.members {
		m.inUse = max(m.inUse*keepPercent/100, 32<<10)
	}
}

func (s *simulation) remove(m *simulatedMember) {
	s.members = slices.DeleteFunc(s.members, func(x *simulatedMember) bool { return x == m })
	s.leader = s.members[0].id
}

func (s *simulation) injectFault() {
	m := s.members[s.IntN(len(s.members))]
	switch n := s.IntN(2000); {
	case n < 5: // crash or restart
		*m = simulatedMember{
			core: core{id: m.id, quota: s.quota}, peer: peer{id: m.id}, size: m.size, down: !m.down, etcd: m.etcd,
		}
	case n < 10:
		m.fenced = !m.fenced
	case n < 15:
		s.leader = m.id
	case n < 16 && m.id != 1:
		s.remove(m)
	case n < 40:
		s.compact(s.Int64N(100))
	case n < 1000:
		s.write(s.quota / 50)
	}
}

func (s *simulation) peersOf(m *simulatedMember) (peers []peer) {
	for _, x := range s.members {
		if x != m {
			peers = append(peers, x.peer)
		}
	}
	return peers
}

// view combines the current membership with the statuses that m has received.
func (s *simulation) view(m *simulatedMember, statuses []peer) view {
	v := view{size: m.size, leader: s.leader, untrusted: m.fenced, alarms: slices.Clone(s.alarms)}
	for _, p := range s.peersOf(m) {
		known := peer{id: p.id}
		if i := slices.IndexFunc(statuses, func(x peer) bool { return x.id == p.id }); i >= 0 {
			known = statuses[i]
		}
		v.peers = append(v.peers, known)
	}
	return v
}

func (s *simulation) advance(m *simulatedMember) {
	if s.IntN(4) == 0 {
		m.cached = s.peersOf(m)
	}
	switch m.phase {
	case idle:
		m.plan = m.step(s.now, s.view(m, m.cached))
		m.peer.due, m.peer.defragmenting = m.plan.reason != "", m.plan.start
		if acts(m.plan) {
			m.phase, m.fetched = fetching, nil
		}
	case fetching:
		for _, p := range s.peersOf(m) {
			if !slices.ContainsFunc(m.fetched, func(x peer) bool { return x.id == p.id }) {
				m.fetched = append(m.fetched, p)
				return
			}
		}
		if s.skipFetch {
			m.fetched = m.cached
		}
		s.act(m, m.step(s.now, s.view(m, m.fetched)))
	case copying:
		if s.IntN(10) > 0 {
			return
		}
		m.attempt.failed = s.faults && s.IntN(4) == 0
		if !m.attempt.failed {
			m.total = m.inUse + 8<<10
			if m.plan.reason != fitsQuota {
				m.lastRoutine = s.now
			}
		}
		m.attempt.ended, m.attempt.after = s.now, m.size
		m.ended(m.attempt)
		m.phase, m.peer = idle, peer{id: m.id}
	}
}

// act carries out a confirmed plan and checks that it is safe.
func (s *simulation) act(m *simulatedMember, p plan) {
	if acts(p) && m.fenced {
		s.failf("member %d acts while fenced", m.id)
	}
	if m.plan.start && p.start {
		if slices.ContainsFunc(s.members, func(x *simulatedMember) bool { return x.phase == copying }) {
			s.failf("member %d: %w", m.id, errOverlap)
		}
		if p.reason != fitsQuota && s.now.Sub(m.lastRoutine) < time.Hour {
			s.failf("member %d repeats a routine defragmentation within an hour", m.id)
		}
		m.phase, m.plan, m.attempt = copying, p, attempt{began: s.now, before: m.size}
		s.copies++
		return
	}
	m.phase, m.peer.defragmenting = idle, false
	for _, id := range p.disarm {
		current := slices.ContainsFunc(s.members, func(x *simulatedMember) bool { return x.id == id })
		if id == m.id && m.total*5 > s.quota*4 || id != m.id && current {
			s.failf("member %d, with %d of %d bytes, disarms the alarm of %d", m.id, m.total, s.quota, id)
		}
		s.alarms = slices.DeleteFunc(s.alarms, func(x uint64) bool { return x == id })
	}
}

var errOverlap = errors.New("two members defragment at once")

func (s *simulation) run(d time.Duration, each func()) {
	for end := s.now.Add(d); s.now.Before(end); s.now = s.now.Add(simulationStep) {
		each()
		for range s.members {
			if m := s.members[s.IntN(len(s.members))]; !m.down && !m.etcd {
				s.advance(m)
			}
		}
	}
}

// story runs with faults, then fills the store, and then empties it.
func (s *simulation) story() error {
	s.run(10*time.Minute, s.injectFault)
	s.faults = false
	for _, m := range slices.Clone(s.members) {
		m.down, m.fenced = false, false
		if m.etcd {
			s.remove(m)
		}
	}
	s.run(urgentRetryMax+time.Minute, func() { s.write(s.quota / 50) })
	copies := s.copies
	s.run(time.Minute, func() { s.write(s.quota / 50) })
	if len(s.alarms) == 0 || s.copies != copies {
		s.failf("a full store has the alarms %v, and was copied %d times", s.alarms, s.copies-copies)
	}
	raised := s.raised
	s.compact(10)
	s.run(2*time.Minute, func() { s.write(1) })
	if len(s.alarms) > 0 || s.raised != raised {
		s.failf("an emptied store has the alarms %v, and raised %d more", s.alarms, s.raised-raised)
	}
	return s.err
}

func TestSimulationFindsMembersThatTrustCachedStatuses(t *testing.T) {
	for seed := range uint64(100) {
		s := newSimulation(seed)
		s.skipFetch = true
		if errors.Is(s.story(), errOverlap) {
			return
		}
	}
	t.Error("no seed found the planted bug")
}
