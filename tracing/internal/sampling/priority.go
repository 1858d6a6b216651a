// Package sampling decides which requests are traced when not all of them can be.
//
// Whatever is dropped is counted and shown, and the rarest traces are dropped last; see [Priority].
package sampling

// Priority orders what is shed as the export queue fills. The lowest goes first.
type Priority int

const (
	// Ratio is a new request that the sampling rate has chosen.
	Ratio Priority = iota
	// Requested is a new request whose client has asked for a trace.
	Requested
	// Started is one member's part of a sampled request. Dropping it leaves the trace incomplete, so the members stop
	// sampling well before they drop these.
	Started
	// Outlier is a request that failed or was among the slowest.
	Outlier
)

// Admits reports whether a trace may enter a queue of which the share used is taken.
//
// The limit for Started depends on the trace ID. Members whose queues are equally full therefore drop the same traces,
// and a member with a fuller queue drops those and more.
func (p Priority) Admits(used float64, trace *[16]byte) bool {
	switch p {
	case Ratio:
		return used < 0.5
	case Requested:
		return used < 0.6
	case Started:
		return used < 0.8+0.1*float64(trace[15])/256
	}
	return used < 1
}
