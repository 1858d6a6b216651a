// Package calls is the record of what a member's clients have experienced. The status, the page, the advice and the
// benchmark all read it.
//
// It counts every call, including each step of a lock and each request on a stream. A maintenance call, an open stream
// and a wait for another client can fail, but are never slow.
//
// An error has one of three outcomes. A call has failed if the member could not serve it, and was refused if it met a
// limit. Any other attempt was rejected: at the handshake, the login, a permission or the store.
package calls

import (
	"cmp"
	"slices"
)

// Outcome is what a Group has in common.
type Outcome string

// A slow call can be refused or fail as well. Slow calls are also Judged, a moment later: up to 100 a second with
// tracing on, and otherwise all of them, by the verdicts of a sample.
const (
	Slow    Outcome = "slow"
	Refused Outcome = "refused"
	Failed  Outcome = "failed" // Name is the gRPC code
	// FailedWrite repeats the Failed calls that went to the log.
	FailedWrite Outcome = "failed-write"
	Judged      Outcome = "judged" // Name is the verdict, and Where the member that it is about
	Paused      Outcome = "paused" // pauses of the member Where, during which calls waited in its sockets
)

// The Name of these outcomes is a Reason.
const (
	Rejected   Outcome = "rejected"
	RefusedFor Outcome = "refused-for" // repeats the Refused calls
)

func (o Outcome) hasReason() bool { return o == Rejected || o == RefusedFor }

// Label identifies a Group.
type Label struct {
	Outcome Outcome `json:"outcome"`
	Name    string  `json:"name,omitempty"`
	Where   string  `json:"where,omitempty"`
}

// Group sums up the calls with one label. Times are seconds.
type Group struct {
	Label
	Count   float64 `json:"n"`
	Seconds float64 `json:"seconds"`
	Bursts  float64 `json:"bursts"` // runs of such calls
	Age     float64 `json:"age_s"`  // of the last one
	// Peaks are the calls that no later one has exceeded, the longest first. They give the longest since any time.
	Peaks []Peak `json:"peaks"`
}

// Peak is a call, with the time since its end.
type Peak struct {
	Age     float64 `json:"age_s"`
	Seconds float64 `json:"seconds"`
}

// Longest returns the duration of the longest call.
func (g Group) Longest() float64 {
	if len(g.Peaks) == 0 { // a longer call just before the interval has hidden them
		return g.Seconds / max(g.Count, 1)
	}
	longest := 0.0
	for _, p := range g.Peaks {
		longest = max(longest, p.Seconds)
	}
	return longest
}

// Add returns g with the calls of other.
func (g Group) Add(other Group) Group {
	if g.Count == 0 {
		return other
	}
	g.Count, g.Seconds = g.Count+other.Count, g.Seconds+other.Seconds
	g.Bursts, g.Age = max(g.Bursts, other.Bursts), min(g.Age, other.Age) // several members see the same burst
	g.Peaks = slices.Concat(g.Peaks, other.Peaks)
	return g
}

// Record describes the calls of an interval that ends now.
type Record struct {
	Seconds   float64 `json:"seconds"`
	Count     float64 `json:"n"`
	Writes    float64 `json:"writes,omitempty"` // the calls that went to the log
	SlowAbove float64 `json:"slow_above_s"`
	Groups    []Group `json:"groups,omitempty"`

	// Reasons has the groups with a Reason. They are apart, because each of Groups stands for a fault.
	Reasons   []Group `json:"reasons,omitempty"`
	Unserved  float64 `json:"unserved,omitempty"`  // rejected attempts that reached no handler; Count lacks them
	Conflicts float64 `json:"conflicts,omitempty"` // the Writes that were transactions with a failed comparison
}

// Since returns what has happened after an earlier record of the same Recorder.
func (r Record) Since(earlier Record) Record {
	d := Record{
		Seconds: r.Seconds - earlier.Seconds, Count: r.Count - earlier.Count, Writes: r.Writes - earlier.Writes,
		Unserved: r.Unserved - earlier.Unserved, Conflicts: r.Conflicts - earlier.Conflicts, SlowAbove: r.SlowAbove,
	}
	d.Groups = groupsSince(r.Groups, earlier.Groups, d.Seconds)
	d.Reasons = groupsSince(r.Reasons, earlier.Reasons, d.Seconds)
	d.dropEarlierVerdicts()
	return d
}

func groupsSince(now, earlier []Group, seconds float64) (grown []Group) {
	for _, g := range now {
		if i := index(earlier, g.Label); i >= 0 {
			was := earlier[i]
			g.Count, g.Seconds, g.Bursts = g.Count-was.Count, g.Seconds-was.Seconds, max(g.Bursts-was.Bursts, 1)
		}
		if g.Count > 0 {
			g.Peaks = slices.DeleteFunc(slices.Clone(g.Peaks), func(p Peak) bool { return p.Age > seconds })
			grown = append(grown, g)
		}
	}
	return grown
}

// dropEarlierVerdicts removes the verdicts that arrived within the interval, but whose calls had ended before it. A
// group can mix both kinds, so it is also limited to the slow calls of the interval.
func (r *Record) dropEarlierVerdicts() {
	slow := r.Total(Slow)
	r.Groups = slices.DeleteFunc(r.Groups, func(g Group) bool {
		return g.Outcome == Judged && (g.Age > r.Seconds || slow.Count == 0)
	})
	for i, g := range r.Groups {
		if g.Outcome == Judged {
			r.Groups[i].Count, r.Groups[i].Seconds = min(g.Count, slow.Count), min(g.Seconds, slow.Seconds)
		}
	}
}

// Merge adds the record of another member.
func (r *Record) Merge(other Record) {
	r.Count += other.Count
	r.Writes += other.Writes
	r.Unserved += other.Unserved
	r.Conflicts += other.Conflicts
	r.Seconds, r.SlowAbove = max(r.Seconds, other.Seconds), max(r.SlowAbove, other.SlowAbove)
	r.Groups, r.Reasons = mergeGroups(r.Groups, other.Groups), mergeGroups(r.Reasons, other.Reasons)
}

func mergeGroups(groups, others []Group) []Group {
	for _, g := range others {
		if i := index(groups, g.Label); i >= 0 {
			groups[i] = groups[i].Add(g)
		} else {
			groups = append(groups, g)
		}
	}
	return groups
}

func index(groups []Group, l Label) int {
	return slices.IndexFunc(groups, func(g Group) bool { return g.Label == l })
}

// Total adds up the groups with an outcome. Its label is that of the group with the most time, or the commonest reason.
func (r Record) Total(o Outcome) (sum Group) {
	groups, order := r.Groups, func(a, b Group) int { return cmp.Compare(b.Seconds, a.Seconds) }
	if o.hasReason() {
		groups = r.Reasons
		order = func(a, b Group) int { return cmp.Or(cmp.Compare(b.Count, a.Count), cmp.Compare(a.Name, b.Name)) }
	}
	for _, g := range slices.SortedStableFunc(slices.Values(groups), order) {
		if g.Outcome == o {
			sum = sum.Add(g)
		}
	}
	return sum
}

// Troubled reports whether any call was slow, refused or failed, or may have waited for a paused member.
func (r Record) Troubled() bool { return len(r.Groups) > 0 }

// Attempts returns the number of calls, including those that reached no handler.
func Attempts(r Record) float64 { return r.Count + r.Unserved }

// ManyRejected returns the rejections, and reports whether they are at least a tenth of the attempts.
func ManyRejected(r Record) (rejected Group, many bool) {
	const countMin = 3 // fewer are somebody's typing mistakes
	rejected = r.Total(Rejected)
	return rejected, rejected.Count >= countMin && 10*rejected.Count >= Attempts(r)
}
