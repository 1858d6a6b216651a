// Package periodic has the ticker for background work. The ticks of all such tickers in a process coincide, because
// waking a process costs more than most of the work that it then does.
package periodic

import (
	"math/rand/v2"
	"sync"
	"time"
)

// Step is the period of the grid that tickers share.
const Step = 100 * time.Millisecond

// origin is the start of the grid. It is random, so that processes that start together do not tick together.
var origin = time.Now().Add(-rand.N(Step))

// Ticker is like time.Ticker, but its first tick can be late by up to Step.
type Ticker struct {
	C <-chan time.Time

	mu     sync.Mutex
	ticker *time.Ticker
	// changed cancels the move onto the grid. That move would restart a stopped ticker, which the Go runtime can then
	// keep running for the life of the process.
	changed bool
}

// NewTicker starts a ticker. The interval must be positive.
func NewTicker(interval time.Duration) *Ticker {
	ticker := time.NewTicker(interval)
	t := &Ticker{C: ticker.C, ticker: ticker}
	if delay := untilGrid(time.Since(origin), interval); delay > 0 {
		time.AfterFunc(delay, func() { t.align(interval) })
	}
	return t
}

func (t *Ticker) align(interval time.Duration) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if !t.changed {
		t.ticker.Reset(interval)
	}
}

// Reset changes the interval. The ticker then leaves the grid.
func (t *Ticker) Reset(interval time.Duration) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.changed = true
	t.ticker.Reset(interval)
}

// Stop ends the ticks.
func (t *Ticker) Stop() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.changed = true
	t.ticker.Stop()
}

// OnGrid lengthens a sleep that starts now by less than Step, so that it ends together with the tickers' ticks.
func OnGrid(sleep time.Duration) time.Duration {
	return sleep + untilGrid(time.Since(origin)+sleep, Step)
}

// untilGrid returns by how much to delay a ticker that starts now. It is 0 for an interval that does not fit the grid,
// and in the virtual time of tests, which is negative.
func untilGrid(now, interval time.Duration) time.Duration {
	step := min(interval, Step)
	if past := now % step; past > 0 && max(interval, Step)%step == 0 {
		return step - past
	}
	return 0
}
