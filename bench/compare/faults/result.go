package faults

import (
	"slices"
	"time"
)

// path is how a client reaches the cluster.
type path int

const (
	viaHealthy path = iota // pinned to a member without the fault
	viaFaulty
	viaAll
	pathCount
)

// window is the measured part of a run. It ends when the clients have recovered.
type window struct{ start, repaired, end time.Time }

// experience is what the clients on one path saw.
type experience struct {
	failed    int
	gap       time.Duration   // longest time in which one client had no put acknowledged
	latencies []time.Duration // of puts; a failed one counts as at least callTimeout
}

// audit compares the puts with the keys that exist afterwards.
type audit struct{ lost, appliedTwice, failedButApplied int }

// Result holds the figures of one or more runs. Those that are not the highest of their kind are sums.
type Result struct {
	runs            int
	faulty, elapsed time.Duration // until the fault's end, and until the recovery
	paths           [pathCount]experience
	acknowledged    int // puts, while the fault lasted
	stops           []time.Duration
	elections       []time.Duration // from the fault's start
	sameLeader      int             // runs without an election

	peakBytes    int64 // highest anonymous memory of a member
	peerBytes    int64
	healingBytes int64 // highest traffic between the fault's end and the recovery
	cpu          time.Duration

	audit
	crashes                                []string
	unrecovered, brokenWatches, lostLeases int
}

// addCalls adds the calls of one client, which are in the order of their ends.
func (r *Result) addCalls(p path, calls []call, w window) {
	e, previous := &r.paths[p], w.start
	for _, c := range calls {
		switch {
		case c.ended.Before(w.start):
		case c.failed:
			e.failed++
			if c.key != "" {
				e.latencies = append(e.latencies, max(c.ended.Sub(c.due), callTimeout))
			}
		case c.key != "":
			e.latencies = append(e.latencies, c.ended.Sub(c.due))
			e.gap, previous = max(e.gap, c.ended.Sub(previous)), c.ended
			if c.ended.Before(w.repaired) {
				r.acknowledged++
			}
		}
	}
	e.gap = max(e.gap, w.end.Sub(previous))
}

func (r *Result) addMember(m *member) {
	m.mu.Lock()
	defer m.mu.Unlock()
	r.peakBytes = max(r.peakBytes, m.peak)
	r.stops = append(r.stops, m.stops...)
	if m.crash != "" {
		r.crashes = append(r.crashes, m.crash)
	}
}

// add pools another run with these.
func (r *Result) add(other Result) {
	r.runs += other.runs
	r.faulty += other.faulty
	r.elapsed += other.elapsed
	for p, e := range other.paths {
		r.paths[p].failed += e.failed
		r.paths[p].gap = max(r.paths[p].gap, e.gap)
		r.paths[p].latencies = append(r.paths[p].latencies, e.latencies...)
	}
	r.acknowledged += other.acknowledged
	r.stops = append(r.stops, other.stops...)
	r.elections = append(r.elections, other.elections...)
	r.sameLeader += other.sameLeader
	r.peakBytes = max(r.peakBytes, other.peakBytes)
	r.peerBytes += other.peerBytes
	r.healingBytes = max(r.healingBytes, other.healingBytes)
	r.cpu += other.cpu
	r.lost += other.lost
	r.appliedTwice += other.appliedTwice
	r.failedButApplied += other.failedButApplied
	r.crashes = append(r.crashes, other.crashes...)
	r.unrecovered += other.unrecovered
	r.brokenWatches += other.brokenWatches
	r.lostLeases += other.lostLeases
}

func (r Result) failed() (sum int) {
	for _, e := range r.paths {
		sum += e.failed
	}
	return sum
}

func (r Result) putsPerSecond() float64 { return float64(r.acknowledged) / r.faulty.Seconds() }

func (r Result) peerBytesPerSecond() float64 { return float64(r.peerBytes) / r.elapsed.Seconds() }

func (r Result) cores() float64 { return r.cpu.Seconds() / r.elapsed.Seconds() }

// percentile returns a put latency, or 0 if there was no put.
func (e experience) percentile(p int) time.Duration {
	if len(e.latencies) == 0 {
		return 0
	}
	return slices.Sorted(slices.Values(e.latencies))[(len(e.latencies)-1)*p/100]
}

// auditPuts takes the version of every key on one member. Each key was put once, so it must not be above 1.
func auditPuts(calls []call, versions map[string]int64) (a audit) {
	for _, c := range calls {
		version := versions[c.key]
		switch {
		case c.key == "":
		case version == 0 && !c.failed:
			a.lost++
		case version > 0 && c.failed:
			a.failedButApplied++
		}
		if version > 1 {
			a.appliedTwice++
		}
	}
	return a
}

// worst combines the audits of two members.
func (a audit) worst(other audit) audit {
	return audit{
		lost:             max(a.lost, other.lost),
		appliedTwice:     max(a.appliedTwice, other.appliedTwice),
		failedButApplied: max(a.failedButApplied, other.failedButApplied),
	}
}
