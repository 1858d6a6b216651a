package pacer

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"sluice/tests/testkit/bubble"
	"sluice/tests/testkit/wait"
)

const (
	ms        = time.Millisecond
	fullSpeed = 1 << 30
)

// member has a pacer in virtual time, whose log usually syncs in a millisecond.
type member struct {
	*Pacer
	room, waiting atomic.Int64
}

func newMember() *member {
	m, origin := &member{}, time.Now()
	m.room.Store(1 << 40)
	m.Pacer = New(Config{
		Now: func() int64 { return int64(time.Since(origin)) }, RoomBytes: m.room.Load,
		Waiting: func(delta int) { m.waiting.Add(int64(delta)) },
	})
	for range 200 {
		m.Synced(ms, 10)
	}
	return m
}

// delayLog writes a portion behind which a sync of the log waits.
func (m *member) delayLog(j *Job, took time.Duration) {
	j.Start()
	time.Sleep(took)
	m.Synced(took, 10)
	j.Done(portionMin)
}

func TestJobRestsUntilSomethingMattersMore(t *testing.T) {
	const portionTime = 400 * ms
	for name, c := range map[string]struct {
		event func(m *member, urgent *atomic.Bool, stop chan struct{})
		rest  time.Duration
		bytes int64
	}{
		"nothing": {func(*member, *atomic.Bool, chan struct{}) {}, 2 * portionTime, portionMin},
		"urgency": {func(_ *member, u *atomic.Bool, _ chan struct{}) { u.Store(true) }, recheckInterval, fullSpeed},
		"no room": {func(m *member, _ *atomic.Bool, _ chan struct{}) { m.room.Store(0) }, recheckInterval, fullSpeed},
		"a stop":  {func(_ *member, _ *atomic.Bool, stop chan struct{}) { close(stop) }, ms, portionMin},
	} {
		t.Run(name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				m, stop := newMember(), make(chan struct{})
				var urgent atomic.Bool
				j := m.Begin(Backup, urgent.Load)
				defer j.End()
				m.delayLog(j, portionTime)
				time.AfterFunc(ms, func() {
					if m.waiting.Load() != 1 {
						t.Error("the gate does not count the waiting job")
					}
					c.event(m, &urgent, stop)
				})
				began := time.Now()
				bytes, _ := j.Permit(stop, fullSpeed)
				if rest := time.Since(began); rest != c.rest || bytes != c.bytes || m.waiting.Load() != 0 {
					t.Errorf("%d bytes after %v, %d waiting; want %d after %v", bytes, rest, m.waiting.Load(), c.bytes, c.rest)
				}
			})
		})
	}
}

func TestJobsRunAtFullSpeedBesideAnIdleLog(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		m := newMember()
		wait.Advance(idleAfter)
		for _, p := range []*Pacer{m.Pacer, nil} {
			j := p.Begin(Compaction, nil)
			if bytes, paced := j.Permit(nil, fullSpeed); paced || bytes != fullSpeed {
				t.Errorf("%d bytes, paced: %t", bytes, paced)
			}
			j.End()
		}
	})
}

func TestOnlyAnUnusualWaitDuringAPortionIsBlamedOnTheJob(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		m := newMember()
		expect := func(what string, from, to time.Duration, want Kind) {
			t.Helper()
			if got := m.Behind(int64(from), int64(to)); got != want {
				t.Errorf("%s: %q, want %q", what, got, want)
			}
		}
		j := m.Begin(Defragmentation, nil)
		m.delayLog(j, 100*ms)
		wait.Advance(100 * ms)
		expect("during the portion", 10*ms, 110*ms, Defragmentation)
		expect("mostly during the rest", 80*ms, 200*ms, "")
		expect("a usual sync", 10*ms, 12*ms, "")
		j.Start()
		wait.Advance(100 * ms)
		expect("during an unfinished portion", 200*ms, 300*ms, Defragmentation)
		j.End()
		expect("after the job", 300*ms, 400*ms, "")
		for range 200 {
			m.Synced(100*ms, 10)
		}
		expect("on a disk that is always slow", 10*ms, 110*ms, "")
	})
}

func TestNearQuotaHurriesOnlyJobsThatAffectTheDatabase(t *testing.T) {
	p := New(Config{Now: func() int64 { return 0 }, QuotaRoomBytes: func() int64 { return 0 }})
	p.Synced(ms, 10)
	for kind, want := range map[Kind]bool{Compaction: false, Backup: false, Scrub: true, Purge: true} {
		job := p.Begin(kind, nil)
		if _, paced := job.Permit(nil, 1); paced != want {
			t.Errorf("%s is paced: %t", kind, paced)
		}
		job.End()
	}
}

func TestJobHurriesOnlyWhileItsCallersDeadlineIsNear(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		m := newMember()
		expect := func(when string, kind Kind, want bool) {
			t.Helper()
			m.Synced(ms, 10)
			j := m.Begin(kind, nil)
			defer j.End()
			if _, paced := j.Permit(nil, fullSpeed); paced != want {
				t.Errorf("%s: the %s is paced: %t", when, kind, paced)
			}
		}
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
		defer cancel()
		done := make(chan struct{})
		m.Expect(ctx, Compaction, done)
		m.Expect(ctx, Defragmentation, nil)
		m.Expect(t.Context(), Backup, nil)
		expect("at first", Compaction, true)
		wait.Advance(500 * ms)
		expect("after a tenth of the timeout", Compaction, false)
		expect("without a deadline", Backup, true)
		close(done)
		expect("after the caller's job", Compaction, true)
		expect("while another caller waits", Defragmentation, false)
		<-ctx.Done()
		expect("after the deadline", Defragmentation, true)
	})
}

func TestStalledLogSlowsAJobDown(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		m := newMember()
		j := m.Begin(Backup, nil)
		defer j.End()
		m.Syncing()
		wait.Advance(2 * idleAfter)
		j.Start()
		wait.Advance(100 * ms)
		j.Done(portionMin)
		began := time.Now()
		if bytes, _ := j.Permit(nil, fullSpeed); bytes != portionMin || time.Since(began) != 200*ms {
			t.Errorf("%d bytes after %v, want the smallest portion after a doubled rest", bytes, time.Since(began))
		}
	})
}

func TestJobThatDelaysNobodyIsNearlyAsFastAsAnUnpacedOne(t *testing.T) {
	const size, syncEvery = 256 << 20, 500 * ms
	cost := func(bytes int64) time.Duration { return 6*ms + time.Duration(bytes)*time.Second/(125<<20) }
	var c Core
	var now, syncAt time.Duration
	for s, left := c.Begin(), int64(size); left > 0; {
		for ; syncAt <= now; syncAt += syncEvery {
			c.Synced(syncAt, ms, 10)
		}
		permit := c.Permit(now, s, Need{RoomBytes: 1 << 40})
		now += permit.Wait + cost(permit.Bytes)
		c.Done(now, s, cost(permit.Bytes), permit.Bytes)
		left -= permit.Bytes
	}
	if unpaced := size / portionMax * cost(portionMax); now > unpaced*11/10 {
		t.Errorf("the job took %v, and %v without pacing", now, unpaced)
	}
}
