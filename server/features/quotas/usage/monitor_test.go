package usage

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"sluice/stages/apply"
	"sluice/tests/testkit/bubble"
	"sluice/tests/testkit/wait"
)

// monitorOf returns a monitor whose reports take cost each, and their number so far.
func monitorOf(s testStore, cost time.Duration) (m *Monitor, reads *int) {
	reads = new(int)
	return NewMonitor(Store{Revision: s.Revision, Read: func(read func(*apply.View)) {
		*reads++
		read(&apply.View{KV: s.view()})
		time.Sleep(cost)
	}}), reads
}

func TestRecentWritesCoverTheLastMinuteSinceTheCompactionAndTheCatchUp(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		s := newStore(t)
		s.fill("old/%d", 50, 1)
		m, _ := monitorOf(s, 0)
		changes, caughtUp := make(chan struct{}), make(chan struct{})
		m.store.LeaderChanged = func() <-chan struct{} { return changes }
		m.store.CatchUp = func(context.Context) bool { <-caughtUp; return true }
		var revision atomic.Int64 // a member publishes it, because only one goroutine may use the store
		m.store.Revision = revision.Load
		go m.Run(t.Context())
		want := func(seconds float64, writes int64) {
			t.Helper()
			r, err := m.Report(t.Context(), Query{})
			if err != nil || r.RecentSeconds != seconds || r.Total.RecentWrites != writes {
				t.Errorf("%d writes in %v s, %v; want %d in %v s",
					r.Total.RecentWrites, r.RecentSeconds, err, writes, seconds)
			}
		}
		run := func(seconds int) {
			for range 2 * seconds {
				s.put("new/k", 1)
				revision.Store(s.Revision())
				wait.Advance(time.Second / 2)
			}
		}
		catchUp := func() {
			run(3)
			want(0, 0)
			caughtUp <- struct{}{}
			wait.Advance(0)
		}
		catchUp()
		run(10)
		want(10, 20)
		run(100)
		want(59, 118)
		if err := s.Compact(s.Revision() - 11); err != nil {
			t.Fatal(err)
		}
		want(5, 10)
		changes <- struct{}{}
		catchUp()
		run(2)
		want(2, 4)
	})
}

func TestHeavyLoadShortensTheWindow(t *testing.T) {
	var w window
	start := time.Unix(0, 0)
	for i := range int64(30) {
		w = w.add(sample{start.Add(time.Duration(i) * time.Second), i * recentRevisionsMax / 4})
	}
	last := w[len(w)-1]
	if got := w.start(sample{last.at.Add(1), last.revision}, -1); got != w[len(w)-5] {
		t.Errorf("the window starts at %+v", got)
	}
	if got := w.start(sample{last.at.Add(1), 100 * recentRevisionsMax}, -1); got != last {
		t.Errorf("under the heaviest load, the window starts at %+v", got)
	}
}

func TestReportsTakeATenthOfTheTimeHoweverOftenTheyAreRequested(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		const cost, period = 10 * time.Millisecond, 10 * time.Second
		m, reads := monitorOf(newStore(t), cost)
		ctx, cancel := context.WithTimeout(t.Context(), period-1)
		defer cancel()
		var callers sync.WaitGroup
		for i := range 20 {
			callers.Go(func() {
				for {
					if _, err := m.Report(ctx, Query{Depth: i % 3}); err != nil {
						if !errors.Is(err, context.DeadlineExceeded) {
							t.Error(err)
						}
						return
					}
				}
			})
		}
		callers.Wait()
		if want := int(period / cost / 10); *reads != want {
			t.Errorf("%d reports, want %d", *reads, want)
		}
	})
}

func TestWritesThatMeetAFullStoreShareOneReport(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		m, reads := monitorOf(newStore(t), 0)
		for range 100 {
			m.Largest()
		}
		wait.Advance(largestMaxAge + 1)
		m.Largest()
		if *reads != 2 {
			t.Errorf("%d reports, want 2", *reads)
		}
	})
}
