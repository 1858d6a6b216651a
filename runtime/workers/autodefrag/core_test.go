package autodefrag

import (
	"slices"
	"testing"
	"time"
)

const (
	mib       = 1 << 20
	testQuota = 1000 * mib
	self      = 2
)

var epoch = time.Unix(1e9, 0)

// steady returns the plan of a core that has seen v every second for d, and the time of that plan.
func steady(c *core, from time.Time, d time.Duration, v view) (p plan, now time.Time) {
	for now = from; now.Sub(from) < d; now = now.Add(time.Second) {
		c.step(now, v)
	}
	return c.step(now, v), now
}

// leading returns a leader's view of a file with these sizes in MiB.
func leading(total, inUse int64, alarms ...uint64) view {
	return view{size: size{total * mib, inUse * mib}, leader: self, alarms: alarms, peers: []peer{{id: 1}, {id: 3}}}
}

func (v view) with(change func(*view)) view {
	change(&v)
	return v
}

func TestPlanFollowsSizesAlarmsAndPeers(t *testing.T) {
	start := func(why reason) plan { return plan{reason: why, start: true} }
	disarm := func(ids ...uint64) plan { return plan{disarm: ids} }
	oneMore := func(v *view) { v.inUse++ }
	for name, test := range map[string]struct {
		view view
		want plan
	}{
		"half and 64 MiB free":      {leading(128, 64), start(halfFree)},
		"less than half free":       {leading(200, 100).with(oneMore), plan{}},
		"less than 64 MiB free":     {leading(65, 1).with(oneMore), plan{}},
		"large file without alarm":  {leading(999, 700), plan{}},
		"at the quota, no alarm":    {leading(1000, 700), start(fitsQuota)},
		"data below 80%":            {leading(1000, 799, self), start(fitsQuota)},
		"data at 80%":               {leading(1000, 800, self), plan{}},
		"a peer's alarm":            {leading(900, 700, 1), start(fitsQuota)},
		"a peer's alarm, file fits": {leading(700, 400, 1), plan{}},
		"file below 80%":            {leading(799, 799, self), disarm(self)},
		"file at 80%":               {leading(800, 800, self), plan{}},
		"one large write":           {leading(60, 1, self), start(fitsQuota)},
		"former members":            {leading(900, 900, 0, 1, self, 7, 8), disarm(7, 8)},
		"former members, follower":  {leading(1, 1, 7).with(func(v *view) { v.leader = 1 }), plan{}},
		"fenced":                    {leading(1000, 1, self, 7).with(func(v *view) { v.untrusted = true }), plan{}},
		"no leader":                 {leading(1000, 1, self).with(func(v *view) { v.leader = 0 }), plan{}},
		"short volume, file fits":   {leading(1, 1, self).with(short), disarm(self)},
		"short volume, free pages":  {leading(60, 1).with(short), start(fitsQuota)},
		"fenced peer":               {leading(1, 1, 1, 3).with(func(v *view) { v.peers[1].fenced = true }), disarm(3)},
		"no room":                   {leading(1000, 1, self).with(noRoom), plan{postponed: fitsQuota}},
		"no room, file fits":        {leading(500, 1, self).with(noRoom), disarm(self)},
		"lower ID is due":           {leading(128, 1).with(due(0)), plan{reason: halfFree}},
		"higher ID is due":          {leading(128, 1).with(due(1)), start(halfFree)},
		"peer has yet to shrink":    {leading(1, 1, self).with(due(1)), plan{}},
		"peer is defragmenting": {
			leading(128, 1).with(func(v *view) { v.peers[1].defragmenting = true }), plan{reason: halfFree},
		},
	} {
		got, _ := steady(&core{id: self, quota: testQuota}, epoch, alarmHoldMin, test.view)
		if !slices.Equal(got.disarm, test.want.disarm) || got.reason != test.want.reason ||
			got.start != test.want.start || got.postponed != test.want.postponed {
			t.Errorf("%s: got %+v, want %+v", name, got, test.want)
		}
	}
}

func short(v *view)         { v.volumeShort = true }
func noRoom(v *view)        { v.noRoom = true }
func due(i int) func(*view) { return func(v *view) { v.peers[i].due = true } }
func acts(p plan) bool      { return p.start || len(p.disarm) > 0 }
func newTestCore() *core    { return &core{id: self, quota: testQuota} }

// expectWait checks that c, seeing v from the time from, first acts after exactly want. It returns that time.
func expectWait(t *testing.T, c *core, from time.Time, v view, want time.Duration) time.Time {
	t.Helper()
	for d := time.Duration(0); d <= want; d += time.Second {
		if p := c.step(from.Add(d), v); acts(p) != (d == want) {
			t.Fatalf("after %v: %+v, want the first action after %v", d, p, want)
		}
	}
	return from.Add(want)
}

func TestHourlyLimitDoesNotDelayClearingTheAlarm(t *testing.T) {
	c := newTestCore()
	succeed := func(now time.Time, v view) {
		c.ended(attempt{began: now.Add(-5 * time.Second), ended: now, before: v.size, after: size{v.inUse, v.inUse}})
	}
	routine, urgent := leading(200, 10), leading(1000, 10, self)
	succeed(epoch, routine)
	now := expectWait(t, c, epoch, routine, time.Hour)
	succeed(now, routine)
	expectWait(t, c, now, urgent, 5*time.Second) // as long as the last one took
}

func TestCopyThatDidNotHelpIsRepeatedOnlyAfterAChange(t *testing.T) {
	c, v := newTestCore(), leading(810, 790, self)
	c.ended(attempt{began: epoch, ended: epoch, before: v.size, after: v.size})
	p, now := steady(c, epoch, 10*time.Minute, v)
	if acts(p) {
		t.Fatalf("with the same sizes: %+v", p)
	}
	expectWait(t, c, now, leading(810, 780, self), time.Second)
}

func TestFailedAttemptsAreRetriedWithABackoff(t *testing.T) {
	for _, test := range []struct {
		view     view
		from, to time.Duration
	}{
		{leading(1000, 600, self), 2 * time.Second, 5 * time.Minute},
		{leading(200, 10), time.Minute, time.Hour},
	} {
		c, now, want := newTestCore(), epoch, test.from
		for range 40 {
			c.ended(attempt{began: now, ended: now, failed: true})
			now, want = expectWait(t, c, now, test.view, want), min(2*want, test.to)
		}
	}
}

func TestCopyWaitsForARunningCompaction(t *testing.T) {
	c := newTestCore()
	c.step(epoch, leading(1000, 800, self))
	for i := range int64(61) {
		p := c.step(epoch.Add(time.Duration(i+1)*time.Second), leading(1000, 790-10*i, self))
		if p.reason != fitsQuota || p.start != (i == 60) {
			t.Fatalf("after %d s of compaction: %+v", i, p)
		}
	}
}

func TestAlarmIsHeldBrieflyAndForPeersUpToALimit(t *testing.T) {
	expectWait(t, newTestCore(), epoch, leading(1, 1, self), 3*time.Second)
	expectWait(t, newTestCore(), epoch, leading(1, 1, self).with(due(1)), 5*time.Minute)
	expectWait(t, &core{id: self, quota: -1}, epoch, leading(5000, 5000, self), 3*time.Second)
}

func TestCompactionThatFreesNoPagesLeadsToOneCopy(t *testing.T) {
	c, v := newTestCore(), leading(1000, 990, self)
	_, now := steady(c, epoch, time.Minute, v)
	v.compactRevision = 5
	now = expectWait(t, c, now, v, repackDelay)
	c.ended(attempt{began: now, ended: now, before: v.size, after: v.size})
	if p, _ := steady(c, now, 2*time.Hour, v); acts(p) {
		t.Errorf("without another compaction: %+v", p)
	}
}
