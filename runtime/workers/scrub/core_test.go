package scrub

import (
	"slices"
	"testing"
	"time"

	"sluice/runtime/workers/fence"
	"sluice/stages/apply/mvcc"
)

// cluster runs cores on a perfect network. Its store has three slices, at the revisions 0, 1 and 2.
type cluster struct {
	now      time.Time
	leader   uint64
	members  []*fakeMember // member i has the ID i+1
	learners int           // the last members
	index    uint64
	starts   []int64 // of all rounds
}

type fakeMember struct {
	*core
	expected      round
	down, foreign bool
	fence         fence.Reason
	detail        string
	installs      int
	alter         func(start int64, r *report) // damages a report
	passes        []string
}

const testInterval = 10 * time.Minute

func newCluster(size int, interval time.Duration) *cluster {
	c := &cluster{now: time.Unix(1, 0), leader: 1}
	for range size {
		c.members = append(c.members, &fakeMember{})
	}
	for _, m := range c.members {
		c.restart(m, interval)
	}
	return c
}

func (c *cluster) restart(m *fakeMember, interval time.Duration) {
	id := uint64(slices.Index(c.members, m) + 1)
	limits := Limits{Interval: interval, Election: time.Second, ViewTimeout: ViewTimeout, SliceBytes: SliceBytes}
	m.core = newCore(id, id<<32+c.index<<16, limits, c.situation(m))
}

func (c *cluster) situation(m *fakeMember) *situation {
	s := &situation{now: c.now, leader: c.leader, fenced: m.fence != "", installs: m.installs}
	s.precautionary = fence.Marker{Reason: m.fence, Detail: m.detail}.Precautionary()
	s.repaired = m.fence == fence.Repaired
	for i, other := range c.members {
		id := uint64(i + 1)
		if i < len(c.members)-c.learners {
			s.membership.Voters = append(s.membership.Voters, id)
		} else {
			s.membership.Learners = append(s.membership.Learners, id)
		}
		s.mixed = s.mixed || other.foreign
		if !other.down && !other.foreign {
			s.announced = append(s.announced, id)
		}
	}
	return s
}

func (c *cluster) step(m *fakeMember, input func(*situation)) {
	if m.down || m.foreign {
		return
	}
	input(c.situation(m))
	out := m.out
	m.out = effects{}
	switch {
	case out.raise != "":
		m.fence, m.detail = out.raise, out.detail
	case out.lift:
		m.fence = ""
	}
	if out.expect != nil {
		m.expected = *out.expect
	}
	if out.passed != "" {
		m.passes = append(m.passes, out.passed)
	}
	for _, msg := range out.send {
		to := c.members[msg.To-1]
		c.step(to, func(s *situation) { to.receive(s, msg) })
	}
	if out.selfCheck != nil {
		c.check(m, *out.selfCheck)
	}
	if out.propose != 0 {
		c.index++
		c.starts = append(c.starts, m.expected.Start.Revision)
		for _, other := range c.members {
			if other.expected.Token == out.propose {
				c.check(other, other.expected)
			}
		}
	}
}

func (c *cluster) check(m *fakeMember, r round) {
	response := report{Token: r.Token, Index: c.index, Membership: c.situation(m).membership}
	response.Digest.Bytes = r.Bytes
	if r.Start.Revision < 2 {
		response.Digest.Next = mvcc.Position{Revision: r.Start.Revision + 1, Last: 2}
	}
	if m.alter != nil {
		m.alter(r.Start.Revision, &response)
	}
	c.step(m, func(s *situation) { m.checked(s, response, m.installs) })
}

func (c *cluster) run(d time.Duration) {
	for end := c.now.Add(d); c.now.Before(end); {
		c.now = c.now.Add(time.Second)
		for _, m := range c.members {
			c.step(m, m.tick)
		}
	}
}

func (c *cluster) expectFenced(t *testing.T, want ...uint64) {
	t.Helper()
	var got []uint64
	for _, m := range c.members {
		if m.fence != "" {
			got = append(got, m.id)
		}
	}
	if !slices.Equal(got, want) {
		t.Errorf("members %v are fenced, want %v", got, want)
	}
}

func (c *cluster) expectRounds(t *testing.T, starts ...int64) {
	t.Helper()
	if !slices.Equal(c.starts, starts) {
		t.Errorf("rounds began at %v, want %v", c.starts, starts)
	}
}

// inSlice applies change to the reports for the middle slice.
func inSlice(change func(*report)) func(int64, *report) {
	return func(start int64, r *report) {
		if start == 1 {
			change(r)
		}
	}
}

var (
	changedValue = inSlice(func(r *report) { r.Digest.Hash++ })
	readFault    = inSlice(func(r *report) { r.Fault = "fault" })
	abstention   = inSlice(func(r *report) { r.Abstained = "timeout" })
)

func TestPassesWaitForTheIntervalAndKeepTheirRate(t *testing.T) {
	c := newCluster(3, testInterval)
	c.run(testInterval - time.Second)
	c.expectRounds(t)
	c.run(4 * time.Second) // 32 MiB at 8 MiB/s
	c.expectRounds(t, 0)
	c.run(time.Second)
	c.expectRounds(t, 0, 1)
	c.run(testInterval + 3*time.Second)
	c.expectRounds(t, 0, 1, 2)
	c.run(time.Second)
	c.expectRounds(t, 0, 1, 2, 0)
	if s := c.members[1].status; !s.passAgreed || s.mismatch || s.cleanPassAt.Sub(s.cleanPassBegan) != 8*time.Second {
		t.Errorf("status %+v", s)
	}
}

func TestPassContinuesUnderChangingLeaders(t *testing.T) {
	c := newCluster(3, testInterval)
	for range testInterval/(2*time.Second) + 10 {
		c.leader = c.leader%3 + 1
		c.run(2 * time.Second)
	}
	c.expectRounds(t, 0, 1, 2)
	if got := c.members[2].passes; !slices.Equal(got, []string{"compared"}) {
		t.Errorf("passes %v", got)
	}
}

func TestOutvotedMemberIsFencedWithItsReason(t *testing.T) {
	for reason, alter := range map[fence.Reason]func(int64, *report){
		fence.DataDiffers: changedValue, fence.Damaged: readFault,
	} {
		for victim := range 3 {
			c := newCluster(3, testInterval)
			c.members[victim].alter = alter
			c.run(testInterval + time.Minute)
			c.expectRounds(t, 0, 1, 1, 1, 2)
			c.expectFenced(t, uint64(victim+1))
			for i, m := range c.members {
				if !m.status.mismatch || m.status.passAgreed != (i != victim) || i == victim && m.fence != reason {
					t.Errorf("member %d of victim %d: %q, %+v", i, victim, m.fence, m.status)
				}
			}
		}
	}
}

func TestMismatchEndsSoonAfterTheOutvotedMemberIsRemoved(t *testing.T) {
	c := newCluster(3, testInterval)
	c.members[2].alter = changedValue
	c.run(testInterval + time.Minute)
	c.members = c.members[:2]
	c.run(time.Minute)
	c.expectRounds(t, 0, 1, 1, 1, 2, 0, 1, 2)
	for i, m := range c.members {
		if m.status.mismatch {
			t.Errorf("member %d: %+v", i, m.status)
		}
	}
}

func TestRemovalCausesOnlyOnePassIfTheRestStillDiffer(t *testing.T) {
	c := newCluster(3, testInterval)
	c.members[1].alter = changedValue
	c.run(testInterval + time.Minute)
	c.members[1].fence, c.members, c.starts = "", c.members[:2], nil
	c.run(testInterval / 2)
	c.expectRounds(t, 0, 1, 1, 1, 2)
}

func TestMemberWithAnotherMembershipIsToldToStop(t *testing.T) {
	c := newCluster(3, testInterval)
	m, odd := c.members[2], membership{Voters: []uint64{3}}
	majority := c.situation(m).membership
	for index := range uint64(2) {
		s := c.situation(m)
		s.membership = odd
		m.checked(s, report{Token: index + 1, Index: index + 1, Membership: odd}, 0)
		m.conclude(s, &verdict{Index: index + 1, Announced: majority.Voters, Reports: []report{
			{Member: 1, Membership: majority}, {Member: 2, Membership: majority}, m.response,
		}})
	}
	if m.out.raise != fence.MembershipDiffers {
		t.Errorf("raised %q", m.out.raise)
	}
}

func TestMismatchIsOnlyReported(t *testing.T) {
	for name, prepare := range map[string]func(*cluster){
		"once": func(c *cluster) {
			c.members[0].alter = inSlice(func(r *report) { r.Digest.Hash++; c.members[0].alter = nil })
		},
		"no majority":     func(c *cluster) { c.members[1].alter = inSlice(func(r *report) { r.Digest.Hash += 2 }) },
		"one abstains":    func(c *cluster) { c.members[1].alter = abstention },
		"one is fenced":   func(c *cluster) { c.members[1].fence = fence.DataDiffers },
		"one against one": func(c *cluster) { c.learners = 2 },
		"a learner would decide": func(c *cluster) {
			c.learners = 1
		},
		"a voter is silent": func(c *cluster) {
			c.members = append(c.members, &fakeMember{}, &fakeMember{down: true})
			c.restart(c.members[3], testInterval)
			c.restart(c.members[4], testInterval)
		},
	} {
		t.Run(name, func(t *testing.T) {
			c := newCluster(3, testInterval)
			c.members[0].alter = changedValue
			prepare(c)
			c.run(testInterval + time.Minute)
			if m := c.members[0]; m.fence != "" || !m.status.mismatch || m.status.passAgreed && name == "no majority" {
				t.Errorf("fence %q, %+v", m.fence, m.status)
			}
			if c.members[2].fence != "" {
				t.Error("a sound member is fenced")
			}
		})
	}
}

func TestVerdictIsVoidAfterALaterResponseOrASnapshot(t *testing.T) {
	for name, between := range map[string]func(*fakeMember, *situation){
		"":               func(*fakeMember, *situation) {},
		"later response": func(m *fakeMember, s *situation) { m.checked(s, report{Token: 9, Index: 9}, 0) },
		"snapshot":       func(_ *fakeMember, s *situation) { s.installs++ },
	} {
		c := newCluster(3, testInterval)
		m := c.members[2]
		s := c.situation(m)
		for index := range uint64(2) {
			m.checked(s, report{Token: index + 1, Index: index + 1, Membership: s.membership, Fault: "fault"}, 0)
			v := &verdict{Index: index + 1, Announced: s.announced, Reports: []report{
				{Member: 1, Membership: s.membership}, {Member: 2, Membership: s.membership}, m.response,
			}}
			if index == 1 {
				between(m, s)
			}
			m.receive(s, message{Verdict: v})
			m.receive(s, message{Verdict: v}) // a duplicate is no second strike
		}
		if fenced := m.out.raise != ""; fenced != (name == "") {
			t.Errorf("%q: fenced: %t", name, fenced)
		}
	}
}

func TestFencedMemberRequestsAPassAndLiftsItsFence(t *testing.T) {
	for name, prepare := range map[string]func(*cluster){
		"all up":        func(*cluster) {},
		"a voter down":  func(c *cluster) { c.members[1].down = true },
		"mixed cluster": func(c *cluster) { c.members[1].foreign = true },
		"as the leader": func(c *cluster) { c.leader = 3 },
	} {
		for _, interval := range []time.Duration{0, testInterval} {
			t.Run(name, func(t *testing.T) {
				c := newCluster(3, interval)
				prepare(c)
				c.members[2].fence = fence.Repaired
				c.restart(c.members[2], interval)
				c.run(time.Minute)
				c.expectRounds(t, 0, 1, 2)
				c.expectFenced(t)
			})
		}
	}
}

func TestUnrepairedMemberCausesNoBusyLoop(t *testing.T) {
	for name, want := range map[string]struct {
		alter     func(int64, *report)
		roundsMax int
	}{"differs": {changedValue, 3}, "abstains": {abstention, 16 * 5}} {
		c := newCluster(3, 0)
		m := c.members[2]
		m.fence, m.alter = fence.Repaired, want.alter
		c.restart(m, 0)
		c.run(time.Hour)
		c.expectFenced(t, 3)
		if len(c.starts) == 0 || len(c.starts) > want.roundsMax {
			t.Errorf("%s: %d rounds in an hour, want 1 to %d", name, len(c.starts), want.roundsMax)
		}
	}
}

func TestFencedMembersCannotConfirmThemselves(t *testing.T) {
	for size := 1; size <= 3; size++ {
		c := newCluster(size, testInterval)
		for _, m := range c.members {
			m.fence = fence.DataDiffers
			c.restart(m, testInterval)
		}
		c.run(3 * testInterval)
		c.expectFenced(t, []uint64{1, 2, 3}[:size]...)
	}
}

func TestSingleAndMixedClustersCheckThemselvesWithoutEntries(t *testing.T) {
	for _, size := range []int{1, 3} {
		c := newCluster(size, testInterval)
		c.members[size-1].foreign = size > 1
		m := c.members[0]
		c.run(testInterval + time.Minute)
		m.alter = readFault
		c.run(testInterval + time.Minute)
		if !m.status.mismatch || !slices.Equal(m.passes, []string{"self-check"}) {
			t.Errorf("%d members, after a fault: %v, %+v", size, m.passes, m.status)
		}
		m.alter = nil
		c.run(testInterval + time.Minute)
		if m.status.mismatch || m.status.passAgreed || len(m.passes) != 2 {
			t.Errorf("%d members, without the fault: %v, %+v", size, m.passes, m.status)
		}
		c.expectRounds(t)
		c.expectFenced(t)
	}
}

func TestIntervalZeroTakesNoPart(t *testing.T) {
	c := newCluster(3, testInterval)
	m := c.members[2]
	m.alter = changedValue
	c.restart(m, 0)
	c.run(testInterval + time.Minute)
	c.expectRounds(t, 0, 1, 2)
	if m.response.Index != 0 {
		t.Errorf("responded with %+v", m.response)
	}
	c.members[0].wanted = true
	c.run(time.Minute)
	c.expectFenced(t)
	if !m.status.mismatch {
		t.Error("a requested pass did not report the mismatch")
	}
}

func TestPassCompletesOnDisksThatCannotReadAWholeSliceInTime(t *testing.T) {
	c := newCluster(3, testInterval)
	for _, m := range c.members {
		m.alter = func(_ int64, r *report) {
			if r.Digest.Bytes > 3<<20 { // 150 reads a second
				r.Abstained = "timeout"
			}
		}
	}
	c.run(testInterval + time.Minute)
	for _, m := range c.members {
		if !m.status.passAgreed {
			t.Errorf("member %d: %+v after rounds at %v", m.id, m.status, c.starts)
		}
	}
}
