package counters

import (
	"strings"

	"sluice/internal/cause"
	"sluice/internal/gates"
	"sluice/internal/pacer"
	"sluice/tracing/metrics"
)

const (
	// RequestsMin is the least number of requests from which a mean is judged.
	RequestsMin = 50
	// FeltSeconds is the cost per request from which a cause matters even though nothing is saturated.
	FeltSeconds = 5e-3
)

// quietShare is the part of the peak load below which an interval counts as quiet.
const quietShare = 0.1

// underLoad adds up the intervals between consecutive readings, leaving out the quiet ones. A burst of load is then
// judged by itself, and not diluted by the idle time around it.
func underLoad(readings []*Counters) *Counters {
	var intervals []*Counters
	var peak metrics.Timing
	for i := 1; i < len(readings); i++ {
		d := readings[i].add(readings[i-1], -1)
		intervals = append(intervals, d)
		peak = metrics.Timing{Count: max(peak.Count, d.load().Count), Seconds: max(peak.Seconds, d.load().Seconds)}
	}
	sum := new(Counters).add(new(Counters), 1)
	for _, d := range intervals {
		if load := d.load(); load.Count >= quietShare*peak.Count || load.Seconds >= quietShare*peak.Seconds || d.held() {
			sum = sum.add(d, 1)
		} else { // a verdict comes after its request
			sum = sum.add(&Counters{Blame: d.Blame}, 1)
		}
	}
	sum.Calls = readings[len(readings)-1].Calls.Since(readings[0].Calls)
	sum.followCauses(intervals)
	return sum
}

// followCauses sets Ages, Felt and Crowded.
func (m *Counters) followCauses(intervals []*Counters) {
	m.Ages, m.Felt = map[string]float64{}, map[string]float64{}
	peaks := map[string]float64{}
	for _, d := range intervals {
		for key := range m.Ages {
			m.Ages[key] += d.Seconds
		}
		byCause := map[string]float64{}
		for key, seconds := range d.Blame {
			peaks[key] = max(peaks[key], seconds)
			if 3*seconds >= peaks[key] {
				m.Ages[key] = 0
			}
			verdict, where, _ := strings.Cut(key, " ")
			byCause[cause.OfVerdict(verdict, where)] += seconds
		}
		for kind, seconds := range byCause {
			if n := d.Requests().Count; n >= RequestsMin && seconds >= 2*FeltSeconds*n {
				m.Felt[kind] += d.Seconds
			}
		}
		if d.CrowdedOut() && d.CPU.RunQueue > d.CPU.Wall {
			m.Crowded += d.Seconds
		}
	}
}

// load is the member's requests and the entries that it applies for other members.
func (m *Counters) load() metrics.Timing {
	apply := m.Stages["apply"]
	return m.Requests().Add(metrics.Timing{Count: apply.Items, Seconds: apply.Batches.Seconds}, 1)
}

// held reports whether any gate was closed for more than a moment. Waiting by choice does not count.
func (m *Counters) held() bool {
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
