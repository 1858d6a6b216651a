package expire

import (
	"math/rand/v2"
	"slices"
	"testing"
)

const modelTick = second / 10

// leaders is a series of leaders on one log. Entries are applied late, and those of a deposed leader may be lost. The
// successor is the standby, which has followed the log, or a member that has just started.
type leaders struct {
	t        *testing.T
	rng      *rand.Rand
	core     *core
	standby  *core
	now      int64
	term     uint64
	ttls     map[int64]int64
	recorded map[int64]int64
	earliest map[int64]int64 // a TTL after the last acknowledged renewal
	waiting  map[*reply]int64
	queue    [][]Checkpoint
	stalled  bool // no entry is applied
	lossy    bool
	restarts bool // each leader has just started

	entries, checkpoints int
}

func newLeaders(t *testing.T, seed uint64, ttls ...int64) *leaders {
	m := &leaders{
		t: t, rng: rand.New(rand.NewPCG(seed, 0)), term: 1,
		ttls: map[int64]int64{}, recorded: map[int64]int64{}, earliest: map[int64]int64{},
	}
	for i, ttl := range ttls {
		m.ttls[int64(i+1)], m.earliest[int64(i+1)] = ttl, ttl*second
	}
	m.core, m.standby = m.start(), m.start()
	m.elect()
	return m
}

// depose commits a prefix of the leader's entries.
func (m *leaders) depose() {
	for _, entry := range m.queue[:m.rng.IntN(len(m.queue)+1)] {
		m.record(entry)
	}
	m.queue, m.waiting = nil, map[*reply]int64{}
	m.term++
}

// apply tells both members of a change.
func (m *leaders) apply(change Change) {
	m.core.change(m.now, &change)
	change.Leads = false
	m.standby.change(m.now, &change)
}

func (m *leaders) record(entry []Checkpoint) {
	for _, cp := range entry {
		m.recorded[cp.ID] = cp.Remaining
		m.apply(Change{Kind: Checkpointed, ID: cp.ID, Remaining: cp.Remaining})
	}
}

func (m *leaders) start() *core {
	c := newCore(settings{
		electionTimeout: second, requestTimeout: 7 * second, revokeRate: 1 << 20,
		stamping: true, checkpointInterval: 300 * second, mixed: func() bool { return false },
	}, m.now)
	for id, ttl := range m.ttls {
		c.change(m.now, &Change{Kind: Granted, ID: id, TTL: ttl, Remaining: m.recorded[id]})
	}
	return c
}

func (m *leaders) elect() {
	m.depose()
	if m.restarts {
		m.core = m.start()
	} else {
		m.core, m.standby = m.standby, m.core
	}
	m.lead()
}

func (m *leaders) lead() {
	m.apply(Change{Kind: Leading, Leads: true, Term: m.term, PreviousTerm: m.term - 1})
	m.core.out.answers, m.standby.out.answers = nil, nil
	m.send()
}

// electEtcd has a leader without checkpoints renew every lease, before this release leads again.
func (m *leaders) electEtcd() {
	m.depose()
	for id, ttl := range m.ttls {
		if m.recorded[id] > 0 {
			m.t.Fatalf("etcd would renew lease %d to %d s", id, m.recorded[id])
		}
		m.earliest[id] = m.now + ttl*second
	}
	m.elect()
}

func (m *leaders) renew(id int64) {
	r := &reply{}
	m.waiting[r] = id
	m.core.step(m.now, true, renewMsg{id, r})
	m.send()
}

// send plays the shell.
func (m *leaders) send() {
	for _, a := range m.core.out.answers {
		if id := m.waiting[a.reply]; a.granted > 0 {
			m.earliest[id] = m.now + m.ttls[id]*second
		}
		delete(m.waiting, a.reply)
	}
	m.core.out.answers = nil
	if cps := m.core.records(m.now, true, nil); len(cps) > 0 {
		m.core.recordsSent(m.now, cps, true)
		m.entries, m.checkpoints = m.entries+1, m.checkpoints+len(cps)
		if !m.lossy || m.rng.IntN(5) > 0 {
			m.queue = append(m.queue, cps)
		}
	}
}

// run advances time, applies at most one entry per tick, and ends the leases that have run out.
func (m *leaders) run(duration int64) {
	for end := m.now + duration; m.now < end; {
		m.now += modelTick
		if len(m.queue) > 0 && !m.stalled {
			m.record(m.queue[0])
			m.queue = m.queue[1:]
		}
		m.core.tick(m.now, true)
		m.standby.tick(m.now, false)
		ids := m.core.revocations(m.now, true, nil)
		m.core.sent(m.now, len(ids))
		for _, id := range ids {
			if m.now < m.earliest[id] {
				m.t.Fatalf("lease %d ends %d ms early", id, (m.earliest[id]-m.now)/1e6)
			}
			delete(m.ttls, id)
			m.apply(Change{Kind: Revoked, ID: id})
		}
		m.send()
	}
}

func TestNoSeriesOfLeadersEndsALeaseEarly(t *testing.T) {
	for seed := range uint64(2000) {
		m := newLeaders(t, seed, 5, 20, 60, 200)
		m.lossy = seed%2 == 0
		for range 100 {
			switch n := m.rng.IntN(40); {
			case n == 0:
				m.electEtcd()
			case n < 4:
				m.restarts = m.rng.IntN(3) == 0
				m.elect()
			case n == 39: // the leader follows itself
				m.depose()
				m.lead()
			case n < 6: // a fence is raised and lifted
				m.core.change(m.now, &Change{Kind: Leading, Term: m.term})
				m.core.change(m.now, &Change{Kind: Leading, Leads: true, Term: m.term, PreviousTerm: m.term - 1})
			case n < 11:
				m.stalled = !m.stalled
			case n < 22:
				m.core.lateRenewals += m.rng.IntN(lateRenewalsMax) // as if there were more leases
				m.renew(1 + m.rng.Int64N(4))
			default:
				m.run(modelTick << m.rng.IntN(8))
			}
		}
		m.stalled, m.lossy = false, false
		m.run(230 * second)
		if len(m.ttls) > 0 || len(m.waiting) > 0 {
			t.Fatalf("seed %d: leases %v and %d renewals are left", seed, m.ttls, len(m.waiting))
		}
	}
}

func TestLongLeaseEndsHoweverOftenLeadersChange(t *testing.T) {
	for _, c := range []struct {
		ttl, leadership, most int64
		restarts              bool
	}{
		{20, 6, 45, false}, {20, 3, 55, false}, {600, 60, 1140, false}, {3600, 60, 6700, false},
		{3600, 1000, 6500, false}, {20, 6, 80, true}, {3600, 3, 14_400, true}, {3600, 60, 14_400, true},
	} {
		m := newLeaders(t, 1, c.ttl)
		m.restarts = c.restarts
		for len(m.ttls) > 0 && m.now < c.most*second {
			m.run(min(c.leadership*second, c.most*second-m.now))
			m.run(2 * modelTick) // a checkpoint that is due just now gets applied
			m.elect()
		}
		if len(m.ttls) > 0 {
			t.Errorf("%+v: the lease has not ended", c)
		}
	}
}

// A client that renews within four fifths of the TTL keeps its lease although one renewal fails in an election, as on
// etcd.
func TestLeaseSurvivesARenewalThatAnElectionHasCost(t *testing.T) {
	m := newLeaders(t, 1, 600)
	m.renew(1)
	for range 16 {
		m.elect()
		m.run(60 * second)
	}
	if len(m.ttls) == 0 {
		t.Error("the lease has ended before the second renewal was due")
	}
}

func TestTimeWithoutALeaderDoesNotCountTowardsTheLimit(t *testing.T) {
	m := newLeaders(t, 1, 60)
	m.run(3 * second)
	m.now += 600 * second
	m.standby.noteLeader(m.now, false, false)
	m.elect()
	if left := m.core.leases[1].expiry - m.now; left < 60*second {
		t.Errorf("%d ns are left", left)
	}
}

func TestLeaderWritesNothingForLeasesThatItHasGrantedOrRenewed(t *testing.T) {
	m := newLeaders(t, 1, 60, longTTL-1)
	m.apply(Change{Kind: Granted, ID: 3, TTL: 3600})
	for range 20 {
		m.renew(1)
		m.run(59 * second)
	}
	if m.entries > 0 {
		t.Errorf("%d entries were written", m.entries)
	}
}

func TestRenewalSoonAfterAnElectionWaitsForNoCommit(t *testing.T) {
	m := newLeaders(t, 1, 60)
	m.run(47 * second)
	m.stalled = true
	m.renew(1)
	if m.recorded[1] == 0 || len(m.waiting) > 0 {
		t.Errorf("checkpoint %d; %d renewals wait", m.recorded[1], len(m.waiting))
	}
}

func TestLateRenewalsShareTheirCommitsAndLeaveLongerLeasesAlone(t *testing.T) {
	const leases = 500
	m := newLeaders(t, 1, append(slices.Repeat([]int64{60}, leases), 600)...)
	m.run(55 * second)
	before := m.entries
	for id := range int64(leases) {
		m.renew(id + 1)
		if len(m.waiting) > 0 {
			m.run(modelTick)
		}
	}
	if m.entries != before+lateRenewalsMax+1 || m.recorded[leases+1] == 0 {
		t.Errorf("%d entries; the long lease has the checkpoint %d", m.entries-before, m.recorded[leases+1])
	}
}

// After a failed resignation, every read round may take too long to confirm the leadership.
func TestRenewalCountsFromItsArrivalWhileTheLeadershipIsUnconfirmed(t *testing.T) {
	m := newLeaders(t, 1, 10)
	for range 6 {
		m.now += 3 * second
		m.core.step(m.now, false, renewMsg{1, &reply{}})
		m.core.step(m.now, false, confirmedMsg{began: m.now - 1200*second/1000, ok: true})
	}
	if len(m.core.out.answers) > 0 {
		t.Fatal("an unconfirmed leader has responded")
	}
	m.run(second)
	if len(m.ttls) == 0 {
		t.Error("the lease was revoked")
	}
}

func TestCheckpointsOfManyLeasesHaveABoundedRate(t *testing.T) {
	const seconds = 15
	m := newLeaders(t, 1, slices.Repeat([]int64{longTTL}, 20*checkpointsMax)...)
	m.run(seconds * second)
	if most := int(seconds * second / stampPause); m.entries > most || m.checkpoints < 20*checkpointsMax {
		t.Errorf("%d checkpoints in %d entries, want one of each lease in at most %d", m.checkpoints, m.entries, most)
	}
}

func TestBurstTakesAllItsCheckpointsBackInOneEntry(t *testing.T) {
	m := newLeaders(t, 1, 60, 60, 60)
	m.run(55 * second)
	before := m.entries
	m.core.step(m.now, true, burstMsg{[]int64{1, 2, 3}, &reply{}})
	m.send()
	m.run(modelTick)
	m.core.step(m.now, true, burstMsg{[]int64{1, 2, 3}, &reply{}})
	if got := m.core.out.answers[0].ttls; m.entries != before+1 || len(got) != 3 {
		t.Errorf("renewed %v after %d and %d entries, want all after one more", got, before, m.entries)
	}
}

func TestBurstLengthensAShortLeaseBehindACheckpointedOne(t *testing.T) {
	m := newLeaders(t, 1, 60)
	m.run(49 * second)
	m.apply(Change{Kind: Granted, ID: 2, TTL: 10})
	m.run(6 * second)
	m.core.step(m.now, true, burstMsg{[]int64{1, 2}, &reply{}})
	if left := m.core.leases[2].expiry - m.now; left < 10*second {
		t.Errorf("the short lease has %d ns left while its renewal waits", left)
	}
}

func TestNoCheckpointIsWrittenWhileAVoterRunsEtcd(t *testing.T) {
	m := newLeaders(t, 1, 60)
	mixed := true
	m.core.mixed = func() bool { return mixed }
	m.run(20 * second)
	during := m.entries
	mixed = false
	m.run(second)
	if during != 0 || m.entries != 1 {
		t.Errorf("%d entries beside etcd and %d afterwards, want 0 and 1", during, m.entries)
	}
}
