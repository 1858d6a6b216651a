package fleet

import (
	"sync"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"sluice/bench/stats"
)

// record is what the clients measured in one phase. A request and its events belong to the phase in which it was due.
type record struct {
	Phase
	index uint8

	writes, gets, pages, delays stats.Histogram
	lateness                    stats.Histogram // of the generator, from a request's due time until it is handed on

	issued                 int     // writes
	slowWrites, slowEvents int     // at or above their mark
	planned                flow    // over the whole phase; zero while its length is unknown
	failed, failedWrites   int     // failed includes failedWrites
	firstError             string  // of the failed requests
	usage                  Usage   // written when the phase ends
	began, seconds         float64 // in seconds
}

// window is what completed since the last sample.
type window struct {
	writes, pages, delays stats.Histogram
	failed                int
}

// recorder collects the measurements of a trial.
type recorder struct {
	mu      sync.Mutex // guards all fields, which senders, watchers and lists write, and the trial reads
	records []*record
	window  window
}

func (r *recorder) current() *record { return r.records[len(r.records)-1] }

// begin starts a phase.
func (r *recorder) begin(p Phase, m Model, at time.Duration) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.records = append(r.records, &record{Phase: p, index: uint8(len(r.records)), began: at.Seconds()})
	r.current().plan(m, p.length)
}

// end completes a phase. Requests that were due in it may still be in flight.
func (r *recorder) end(m Model, length time.Duration, u Usage) {
	r.mu.Lock()
	defer r.mu.Unlock()
	c := r.current()
	c.seconds, c.usage = length.Seconds(), u
	c.plan(m, length)
}

func (c *record) plan(m Model, length time.Duration) {
	f := m.load(c.pace)
	c.planned = flow{writes: f.writes * length.Seconds(), events: f.events * length.Seconds()}
}

// issue counts a request that is due, and returns its phase.
func (r *recorder) issue(v Verb, late time.Duration) *record {
	r.mu.Lock()
	defer r.mu.Unlock()
	c := r.current()
	c.lateness.Record(int64(late))
	if v != Get {
		c.issued++
	}
	return c
}

// finish records the outcome of a request. The wait for a failure counts as latency too.
func (r *recorder) finish(q request, now time.Duration, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	c, latency := r.records[q.stamp.phase], now-q.stamp.due
	if err != nil {
		r.count(c, rpctypes.Error(err))
	}
	if q.verb == Get {
		c.gets.Record(int64(latency))
		return
	}
	c.writes.Record(int64(latency))
	r.window.writes.Record(int64(latency))
	if err != nil {
		c.failedWrites++
	}
	if latency >= writeMark {
		c.slowWrites++
	}
}

// filled records a transaction of the fill.
func (r *recorder) filled(took time.Duration) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.current().issued++
	r.current().writes.Record(int64(took))
}

// deliver records the delay of events. For a write that is older than the watch, it counts from the watch's start.
func (r *recorder) deliver(stamps []stamp, opened, now time.Duration) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, s := range stamps {
		if int(s.phase) >= len(r.records) || s.due.Seconds() < r.records[0].began {
			continue // a write of an earlier trial that timed out, and was applied later
		}
		c, delay := r.records[s.phase], now-max(s.due, opened)
		c.delays.Record(int64(delay))
		r.window.delays.Record(int64(delay))
		if delay >= watchMark {
			c.slowEvents++
		}
	}
}

func (r *recorder) page(took time.Duration) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.current().pages.Record(int64(took))
	r.window.pages.Record(int64(took))
}

// fail counts a failed list, watch or compaction in the current phase.
func (r *recorder) fail(err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.count(r.current(), err)
}

func (r *recorder) count(c *record, err error) {
	if c.failed == 0 {
		c.firstError = err.Error()
	}
	c.failed++
	r.window.failed++
}

// sample returns the clients' figures since the last call.
func (r *recorder) sample() Sample {
	r.mu.Lock()
	defer r.mu.Unlock()
	w := &r.window
	s := Sample{
		WriteP99: millis(&w.writes, 0.99), WatchP99: millis(&w.delays, 0.99), PageMax: millis(&w.pages, 1),
		Failed: w.failed,
	}
	*w = window{}
	return s
}

// lost returns the mark that the trial misses whatever happens next, or "".
func (r *recorder) lost() string {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, c := range r.records {
		if reason := c.lost(); reason != "" {
			return c.name + ": " + reason
		}
	}
	return ""
}

// results returns a result for each phase. Times count from the start of the first.
func (r *recorder) results() (all []PhaseResult) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, c := range r.records {
		all = append(all, PhaseResult{
			Name: c.name, Began: c.began - r.records[0].began, Seconds: c.seconds, Usage: c.usage,
			Writes: c.issued, Failed: c.failed, FailedWrites: c.failedWrites, FirstError: c.firstError,
			WriteP50: millis(&c.writes, 0.5), WriteP99: millis(&c.writes, 0.99), GetP99: millis(&c.gets, 0.99),
			WatchP99: millis(&c.delays, 0.99), PageMax: millis(&c.pages, 1), LateP99: millis(&c.lateness, 0.99),
		})
	}
	return all
}

func millis(h *stats.Histogram, quantile float64) float64 { return float64(h.Quantile(quantile)) / 1e6 }
