package advice

import (
	"strings"
	"time"

	"sluice/internal/calls"
	"sluice/internal/cause"
	"sluice/internal/gates"
	"sluice/internal/pacer"
	"sluice/tracing"
)

// Meters are a member's counters, either since its start or over an interval.
type Meters struct {
	Seconds   float64           `json:"seconds"`
	Writes    Timing            `json:"writes"` // requests that go through the log, from arrival to response
	Reads     Timing            `json:"reads"`
	Quorum    Timing            `json:"quorum"`    // on the leader: batches waiting for others after its own sync
	Mailboxes map[string]Timing `json:"mailboxes"` // received messages and their waits
	Stages    map[string]Stage  `json:"stages"`
	Gates     map[string]Gate   `json:"gates"` // only those that have held or refused anything
	CPU       tracing.CPU       `json:"cpu"`

	// Members before 0.7.0 do not report these.
	Blame  map[string]float64 `json:"blame,omitempty"` // the requests' seconds, by "VERDICT MEMBER"
	Paused Timing             `json:"paused,omitzero"`
	Behind float64            `json:"behind_s,omitempty"` // time during which a watcher was not up to date
	Lag    float64            `json:"lag,omitempty"`      // the revisions that the slowest lacked, times that time

	// Members before 0.8.0 do not report these.
	Calls calls.Record       `json:"calls,omitzero"`
	Ages  map[string]float64 `json:"ages_s,omitempty"` // by the keys of Blame: the time since it was last substantial
	// The means of a minute hide a cause that took a part of it, so these two are summed up second by second.
	Felt    map[string]float64 `json:"felt_s,omitempty"`    // by cause: the time in which it clearly slowed the requests
	Crowded float64            `json:"crowded_s,omitempty"` // the time in which other programs took the CPU
}

// Timing is a number of events and the sum of their durations.
type Timing struct {
	Count   float64 `json:"n"`
	Seconds float64 `json:"seconds"`
}

// Stage is the work of one stage.
type Stage struct {
	Batches Timing  `json:"batches"`
	Disk    Timing  `json:"disk"` // syncs, and the time of writes and syncs
	Items   float64 `json:"items"`
	Bytes   float64 `json:"bytes"`
}

// Gate is what one limit has held or refused.
type Gate struct {
	Held    float64 `json:"held"`
	Closed  float64 `json:"closed_s"` // time during which anything was waiting
	Wait    float64 `json:"wait_s"`   // sum of all waits
	Refused float64 `json:"refused"`
}

// Requests returns the writes and reads together.
func (m Meters) Requests() Timing { return m.Writes.add(m.Reads, 1) }

// Sub returns the meters of the interval from an earlier reading to m.
func (m Meters) Sub(earlier Meters) Meters {
	d := m.add(earlier, -1)
	d.Calls = m.Calls.Since(earlier.Calls)
	return d
}

// Add returns the counters of two intervals together.
func (m Meters) Add(other Meters) Meters { return m.add(other, 1) }

// add returns m + sign*o. No counter falls below zero: the mailboxes of a removed peer take their counts with them.
func (m Meters) add(o Meters, sign float64) Meters {
	return Meters{
		Seconds: add(m.Seconds, o.Seconds, sign),
		Writes:  m.Writes.add(o.Writes, sign), Reads: m.Reads.add(o.Reads, sign), Quorum: m.Quorum.add(o.Quorum, sign),
		Mailboxes: addMaps(m.Mailboxes, o.Mailboxes, sign, Timing.add),
		Stages:    addMaps(m.Stages, o.Stages, sign, Stage.add),
		Gates:     addMaps(m.Gates, o.Gates, sign, Gate.add),
		CPU:       addCPU(m.CPU, o.CPU, time.Duration(sign)),
		Blame:     addMaps(m.Blame, o.Blame, sign, add), Paused: m.Paused.add(o.Paused, sign),
		Behind: add(m.Behind, o.Behind, sign), Lag: add(m.Lag, o.Lag, sign),
	}
}

func add(a, b, sign float64) float64 { return max(a+sign*b, 0) }

func (t Timing) add(o Timing, sign float64) Timing {
	return Timing{add(t.Count, o.Count, sign), add(t.Seconds, o.Seconds, sign)}
}

func (t Timing) mean() float64 { return ratio(t.Seconds, t.Count) }

func (s Stage) add(o Stage, sign float64) Stage {
	return Stage{
		s.Batches.add(o.Batches, sign), s.Disk.add(o.Disk, sign), add(s.Items, o.Items, sign), add(s.Bytes, o.Bytes, sign),
	}
}

func (g Gate) add(o Gate, sign float64) Gate {
	return Gate{
		add(g.Held, o.Held, sign), add(g.Closed, o.Closed, sign), add(g.Wait, o.Wait, sign),
		add(g.Refused, o.Refused, sign),
	}
}

func addCPU(a, b tracing.CPU, sign time.Duration) tracing.CPU {
	return tracing.CPU{
		Wall: a.Wall + sign*b.Wall, Used: a.Used + sign*b.Used, RunQueue: a.RunQueue + sign*b.RunQueue,
		Scheduler: a.Scheduler + sign*b.Scheduler, Throttled: a.Throttled + sign*b.Throttled,
		GC: a.GC + sign*b.GC, GCStall: a.GCStall + sign*b.GCStall, Procs: max(a.Procs, b.Procs),
	}
}

// addMaps leaves out the entries that are zero.
func addMaps[V comparable](a, b map[string]V, sign float64, add func(V, V, float64) V) map[string]V {
	var zero V
	sum := make(map[string]V, len(a))
	for _, keys := range []map[string]V{a, b} {
		for name := range keys {
			if v := add(a[name], b[name], sign); v != zero {
				sum[name] = v
			}
		}
	}
	return sum
}

// quietShare is the part of the peak load below which an interval counts as quiet.
const quietShare = 0.1

// UnderLoad adds up the intervals between consecutive readings, leaving out the quiet ones. A burst of load is then
// judged by itself, and not diluted by the idle time around it.
func UnderLoad(readings []Meters) Meters {
	var intervals []Meters
	var peak Timing
	for i := 1; i < len(readings); i++ {
		d := readings[i].add(readings[i-1], -1)
		intervals = append(intervals, d)
		peak = Timing{max(peak.Count, d.load().Count), max(peak.Seconds, d.load().Seconds)}
	}
	sum := Meters{}.add(Meters{}, 1)
	for _, d := range intervals {
		if load := d.load(); load.Count >= quietShare*peak.Count || load.Seconds >= quietShare*peak.Seconds || d.held() {
			sum = sum.add(d, 1)
		} else { // a verdict comes after its request
			sum.Blame = addMaps(sum.Blame, d.Blame, 1, add)
		}
	}
	sum.Calls = readings[len(readings)-1].Calls.Since(readings[0].Calls)
	sum.followCauses(intervals)
	return sum
}

// followCauses sets Ages, Felt and Crowded.
func (m *Meters) followCauses(intervals []Meters) {
	m.Ages, m.Felt = tally{}, tally{}
	peaks := tally{}
	for _, d := range intervals {
		for key := range m.Ages {
			m.Ages[key] += d.Seconds
		}
		byCause := tally{}
		for key, seconds := range d.Blame {
			peaks[key] = max(peaks[key], seconds)
			if 3*seconds >= peaks[key] {
				m.Ages[key] = 0
			}
			verdict, where, _ := strings.Cut(key, " ")
			byCause[cause.OfVerdict(verdict, where)] += seconds
		}
		for kind, seconds := range byCause {
			if n := d.Requests().Count; n >= requestsMin && seconds >= 2*feltSeconds*n {
				m.Felt[kind] += d.Seconds
			}
		}
		if d.crowdedOut() && d.CPU.RunQueue > d.CPU.Wall {
			m.Crowded += d.Seconds
		}
	}
}

// load is the member's requests and the entries that it applies for other members.
func (m Meters) load() Timing {
	apply := m.Stages["apply"]
	return m.Requests().add(Timing{apply.Items, apply.Batches.Seconds}, 1)
}

// held reports whether any gate was closed for more than a moment. Waiting by choice does not count.
func (m Meters) held() bool {
	for name, g := range m.Gates {
		if !ClosesByChoice(name) && g.Closed > quietShare*m.Seconds {
			return true
		}
	}
	return false
}

// ClosesByChoice reports whether waiting at a gate is intended.
func ClosesByChoice(gate string) bool {
	return gate == pacer.Gate || gate == gates.ReadLimit || gate == "batch-persist-linger"
}
