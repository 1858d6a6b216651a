// Package counters has the one set of counters that describes a member, and the ring that keeps about a minute of them.
// Every figure, finding and advice comes from the difference between two readings of that ring.
package counters

import (
	"time"

	"sluice/internal/calls"
	"sluice/internal/steps"
	"sluice/tracing/metrics"
	"sluice/tracing/tracer"
)

// Counters describe a member, either since its start or over an interval. The fields with JSON keys are a peer
// protocol.
type Counters struct {
	Seconds   float64                        `json:"seconds"`
	Writes    metrics.Timing                 `json:"writes"` // requests that go through the log, from arrival to response
	Reads     metrics.Timing                 `json:"reads"`
	Quorum    metrics.Timing                 `json:"quorum"` // on the leader: batches waiting for others after its own sync
	Mailboxes map[string]Mailbox             `json:"mailboxes"`
	Stages    map[string]metrics.StageCounts `json:"stages"`
	Gates     map[string]Gate                `json:"gates"` // only those that have held or refused anything
	CPU       tracer.CPU                     `json:"cpu"`
	Blame     map[string]float64             `json:"blame,omitempty"` // the requests' seconds, by "VERDICT MEMBER"
	Paused    metrics.Timing                 `json:"paused,omitzero"`
	Behind    float64                        `json:"behind_s,omitempty"` // time during which a watcher was not up to date
	Lag       float64                        `json:"lag,omitempty"`      // the revisions that the slowest lacked, times that time
	Calls     calls.Record                   `json:"calls,omitzero"`

	// Only UnderLoad sets these. The means of a minute hide a cause that took a part of it.
	Ages    map[string]float64 `json:"ages_s,omitempty"`    // by the keys of Blame: the time since it was last substantial
	Felt    map[string]float64 `json:"felt_s,omitempty"`    // by cause: the time in which it clearly slowed the requests
	Crowded float64            `json:"crowded_s,omitempty"` // the time in which other programs took the CPU

	// Only the member itself has these.
	Methods                         map[string]metrics.Timing `json:"-"` // the unary calls
	Commit                          metrics.Timing            `json:"-"` // on the leader: from append to commit
	Load                            steps.Load                `json:"-"`
	Latencies                       metrics.Histogram         `json:"-"` // of the calls in Load
	Ranges, Applied, AppendsDropped float64                   `json:"-"`
}

// Mailbox is the traffic of one mailbox. Its Timing has the received messages and their waits.
type Mailbox struct {
	metrics.Timing
	Enqueued, Rejected, Blocked, Batches float64 `json:"-"`
}

// Gate is what one limit has held or refused.
type Gate struct {
	Held    float64 `json:"held"`
	Closed  float64 `json:"closed_s"` // time during which anything was waiting
	Wait    float64 `json:"wait_s"`   // sum of all waits
	Refused float64 `json:"refused"`
}

// Requests returns the writes and reads together.
func (m *Counters) Requests() metrics.Timing { return m.Writes.Add(m.Reads, 1) }

// Sub returns the counters of the interval from an earlier reading to m.
func (m *Counters) Sub(earlier *Counters) *Counters {
	d := m.combine(earlier, -1, metrics.Timing.Since)
	d.Calls, d.Load = m.Calls.Since(earlier.Calls), m.Load.Since(earlier.Load)
	d.Methods = combineMaps(m.Methods, earlier.Methods, metrics.Timing.Since)
	d.Commit, d.Latencies = m.Commit.Since(earlier.Commit), m.Latencies.Since(earlier.Latencies)
	d.Ranges, d.Applied = m.Ranges-earlier.Ranges, m.Applied-earlier.Applied
	d.AppendsDropped = m.AppendsDropped - earlier.AppendsDropped
	return d
}

// add returns m + sign*o, without the histograms and the record of calls.
func (m *Counters) add(o *Counters, sign float64) *Counters {
	return m.combine(o, sign, func(a, b metrics.Timing) metrics.Timing { return a.Add(b, sign) })
}

// combine returns m + sign*o. No counter falls below zero: the mailboxes of a removed peer take their counts with them.
func (m *Counters) combine(o *Counters, sign float64, timing func(a, b metrics.Timing) metrics.Timing) *Counters {
	number := func(a, b float64) float64 { return max(a+sign*b, 0) }
	return &Counters{
		Seconds: number(m.Seconds, o.Seconds), Behind: number(m.Behind, o.Behind), Lag: number(m.Lag, o.Lag),
		Writes: timing(m.Writes, o.Writes), Reads: timing(m.Reads, o.Reads), Quorum: timing(m.Quorum, o.Quorum),
		Paused: timing(m.Paused, o.Paused), CPU: addCPU(m.CPU, o.CPU, time.Duration(sign)),
		Blame: combineMaps(m.Blame, o.Blame, number),
		Gates: combineMaps(m.Gates, o.Gates, func(a, b Gate) Gate { return a.Add(b, sign) }),
		Mailboxes: combineMaps(m.Mailboxes, o.Mailboxes, func(a, b Mailbox) Mailbox {
			return Mailbox{
				timing(a.Timing, b.Timing), number(a.Enqueued, b.Enqueued), number(a.Rejected, b.Rejected),
				number(a.Blocked, b.Blocked), number(a.Batches, b.Batches),
			}
		}),
		Stages: combineMaps(m.Stages, o.Stages, func(a, b metrics.StageCounts) metrics.StageCounts {
			return metrics.StageCounts{
				Batches: timing(a.Batches, b.Batches), Disk: timing(a.Disk, b.Disk), Write: timing(a.Write, b.Write),
				Sync: timing(a.Sync, b.Sync), Items: number(a.Items, b.Items), Bytes: number(a.Bytes, b.Bytes),
			}
		}),
	}
}

// Add returns g + sign*o.
func (g Gate) Add(o Gate, sign float64) Gate {
	number := func(a, b float64) float64 { return max(a+sign*b, 0) }
	return Gate{number(g.Held, o.Held), number(g.Closed, o.Closed), number(g.Wait, o.Wait), number(g.Refused, o.Refused)}
}

func addCPU(a, b tracer.CPU, sign time.Duration) tracer.CPU {
	return tracer.CPU{
		Wall: a.Wall + sign*b.Wall, Used: a.Used + sign*b.Used, RunQueue: a.RunQueue + sign*b.RunQueue,
		Scheduler: a.Scheduler + sign*b.Scheduler, Throttled: a.Throttled + sign*b.Throttled,
		GC: a.GC + sign*b.GC, GCStall: a.GCStall + sign*b.GCStall, Procs: max(a.Procs, b.Procs),
	}
}

// combineMaps leaves out the entries that are zero.
func combineMaps[V comparable](a, b map[string]V, combine func(V, V) V) map[string]V {
	var zero V
	sum := make(map[string]V, len(a))
	for _, keys := range []map[string]V{a, b} {
		for name := range keys {
			if v := combine(a[name], b[name]); v != zero {
				sum[name] = v
			}
		}
	}
	return sum
}
