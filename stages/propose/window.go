package propose

import "time"

const (
	// The default FlightBytes suffices for commits of up to windowLatency. Beyond that, the window grows at windowRate
	// bytes per second of latency, up to windowBytesMax, which is what the queue to the leader holds.
	windowLatency  = 10 * time.Millisecond
	windowRate     = 100 << 20
	windowBytesMax = 16 << 20

	// lightBytes may be in flight for a sample to count as light. It is assumed to have waited for them on a disk or
	// link of slowestRate bytes per second.
	lightBytes  = 2 * flightBytes
	slowestRate = 25 << 20

	// The estimate rises only if this many light samples in a row, over at least this long, are all above it.
	riseSamples = 3
	riseSpan    = 500 * time.Millisecond
	// After drainAfter samples without a light one, the window closes, so that one request is timed alone.
	drainAfter = 128
)

// window widens the default limit on in-flight bytes when commits are slow without any load, as they are on a long
// link. It times one request at a time. Every sample can lower the estimate. Only light ones can raise it, because the
// delay that a flood causes would otherwise admit more of the flood.
type window struct {
	latency time.Duration // estimate for a commit that waits for no other

	probe struct {
		id          uint64 // 0 if no request is being timed
		began       int64
		bytes, peak int64 // its own size, and the most that was in flight with it
	}
	heavy int // samples since the last light one or drain
	rise  struct {
		samples int
		began   int64
		least   time.Duration
	}
}

// FlightBytes returns the limit on in-flight bytes that is in effect. Any goroutine may call it.
func (s *Stage) FlightBytes() int64 {
	return windowBytes(s.limits.Load(), time.Duration(s.commitLatency.Load()))
}

// windowBytes returns that limit for a commit latency. Any FlightBytes but the default is the operator's, and is fixed.
func windowBytes(l *Limits, latency time.Duration) int64 {
	if l.FlightBytes != flightBytes || latency <= windowLatency {
		return l.FlightBytes
	}
	extra := int64((latency-windowLatency).Seconds()*windowRate) >> 10 << 10 // whole KiB are easier to read
	return max(flightBytes, min(flightBytes+extra, windowBytesMax, l.UncommittedBytes))
}

// bytes returns how many bytes may be in flight now.
func (w *window) bytes(l *Limits) int64 {
	if w.draining(l) {
		return 1
	}
	return windowBytes(l, w.latency)
}

// draining reports whether the window is closed, so that one request can be timed alone.
func (w *window) draining(l *Limits) bool {
	return w.heavy == drainAfter && l.FlightBytes == flightBytes && w.latency > windowLatency
}

// handed notes that a request was given to raft. inflight includes it.
func (w *window) handed(id uint64, bytes, inflight, now int64) {
	if p := &w.probe; p.id == 0 {
		p.id, p.began, p.bytes, p.peak = id, now, bytes, inflight
	} else {
		p.peak = max(p.peak, inflight)
	}
}

// applied takes the sample of the request that was being timed.
func (w *window) applied(now int64) {
	p, rise := &w.probe, &w.rise
	took := time.Duration(now - p.began)
	p.id, w.latency, rise.least = 0, min(w.latency, took), min(rise.least, took)
	if p.peak > max(lightBytes, p.bytes) {
		w.heavy = w.heavy%drainAfter + 1
		return
	}
	w.heavy = 0
	took -= time.Duration(min(p.peak, lightBytes)) * time.Second / slowestRate
	if took <= w.latency {
		rise.samples = 0
		return
	}
	if rise.samples == 0 {
		rise.began, rise.least = p.began, took
	}
	rise.samples, rise.least = rise.samples+1, min(rise.least, took)
	if rise.samples >= riseSamples && now-rise.began >= int64(riseSpan) {
		w.latency, rise.samples = max(w.latency, rise.least), 0
	}
}
