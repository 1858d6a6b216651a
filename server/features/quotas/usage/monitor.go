package usage

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"sluice/internal/periodic"
	"sluice/internal/sleep"
	"sluice/stages/apply"
	"sluice/stages/apply/mvcc"
)

const (
	// pauseFactor is how many times longer than a report the pause after it is. Reports use a tenth of one CPU at most.
	pauseFactor = 9
	// pauseMax keeps a report that was held up, for example in a frozen process, from timing out the next ones.
	pauseMax = 5 * time.Second
	// largestMaxAge is how long the largest prefixes are reused. Every write that meets a full store asks for them.
	largestMaxAge = 10 * time.Second
)

// Store is a member's published state.
type Store struct {
	Read     func(func(*apply.View)) // holds the view during the call
	Revision func() int64            // never blocks
	// CatchUp waits until the member has applied all that was committed before the call, and reports whether it has.
	CatchUp func(context.Context) bool
	// LeaderChanged returns a channel that is closed at the next change or loss of the leader.
	LeaderChanged func() <-chan struct{}
}

// Monitor reports on a running member. It is safe for concurrent use.
type Monitor struct {
	store  Store
	window atomic.Pointer[window]

	// turn is a lock that is granted in order and can be given up on. It guards the fields below.
	turn     chan struct{}
	resumeAt time.Time
	last     struct {
		query   Query
		started time.Time
		report  Report
	}

	mu        sync.Mutex // guards the fields below
	largest   []string
	largestAt time.Time
}

// NewMonitor returns a monitor, which counts writes while Run runs.
func NewMonitor(store Store) *Monitor {
	m := &Monitor{store: store, turn: make(chan struct{}, 1)}
	m.window.Store(new(window))
	return m
}

// Run samples the revision until ctx ends. Revisions are dated by when this member applies them, so the window begins
// only once the member has caught up, and again whenever it may have missed some.
func (m *Monitor) Run(ctx context.Context) {
	ticker := periodic.NewTicker(sampleInterval)
	defer ticker.Stop()
	for ctx.Err() == nil {
		m.window.Store(new(window))
		changed := m.store.LeaderChanged()
		if m.store.CatchUp(ctx) {
			m.sampleUntil(ctx, ticker.C, changed)
			continue
		}
		select {
		case <-changed:
		case <-ticker.C:
		case <-ctx.Done():
		}
	}
}

// sampleUntil returns when the leader changes, or the process turns out to have been frozen.
func (m *Monitor) sampleUntil(ctx context.Context, ticks <-chan time.Time, changed <-chan struct{}) {
	for last := time.Now(); time.Since(last) <= sampleGapMax; {
		last = time.Now()
		m.window.Store(new(m.window.Load().add(sample{last, m.store.Revision()})))
		select {
		case <-ticks:
		case <-changed:
			return
		case <-ctx.Done():
			return
		}
	}
}

// Report returns the usage as of the call or later. Reports are made one at a time, with pauses, and callers that wait
// with the same query share one. The caller must not change the rows.
func (m *Monitor) Report(ctx context.Context, q Query) (Report, error) {
	if err := q.Check(); err != nil {
		return Report{}, err
	}
	called := time.Now()
	select {
	case m.turn <- struct{}{}:
		defer func() { <-m.turn }()
	case <-ctx.Done():
		return Report{}, ctx.Err()
	}
	if m.last.query == q && m.last.started.After(called) {
		return m.last.report, nil
	}
	if !sleep.For(ctx, time.Until(m.resumeAt)) {
		return Report{}, ctx.Err()
	}
	m.last.query, m.last.started = q, time.Now()
	samples := *m.window.Load() // before the view, so that none is newer
	m.store.Read(func(view *apply.View) {
		now := sample{time.Now(), view.KV.Revision()}
		start := samples.start(now, view.KV.CompactRevision())
		m.last.report = analyse(view.KV, start.revision, q)
		m.last.report.RecentSeconds = now.at.Sub(start.at).Seconds()
	})
	m.resumeAt = time.Now().Add(min(pauseFactor*time.Since(m.last.started), pauseMax))
	return m.last.report, nil
}

// Largest returns a log field with the three largest prefixes. It does not wait for reports. A nil Monitor returns a
// field that is not logged.
func (m *Monitor) Largest() zap.Field {
	if m == nil {
		return zap.Skip()
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.largestAt.IsZero() || time.Since(m.largestAt) > largestMaxAge {
		m.store.Read(func(view *apply.View) { m.largest = describeLargest(view.KV) })
		m.largestAt = time.Now()
	}
	return zap.Strings("largest-prefixes", m.largest)
}

func describeLargest(v *mvcc.View) (lines []string) {
	for _, row := range largest(analyse(v, v.Revision(), Query{}), 3) {
		lines = append(lines, fmt.Sprintf("%s keys=%d live-bytes=%d history-bytes=%d",
			row.Prefix, row.Keys, row.LiveBytes, row.HistoryBytes))
	}
	return lines
}
