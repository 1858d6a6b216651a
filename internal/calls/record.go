// Package calls is the record of what a member's clients have experienced. The status, the page, the advice and the
// benchmark all read it.
//
// It counts every call, including each step of a lock and each request on a stream. A maintenance call, an open stream
// and a wait for another client can fail, but are never slow.
package calls

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"sluice/internal/text"
)

// Outcome is what a Group has in common.
type Outcome string

// A slow call can be refused or fail as well. Slow calls are also Judged, a moment later: up to 100 a second with
// tracing on, and otherwise all of them, by the verdicts of a sample.
const (
	Slow    Outcome = "slow"
	Refused Outcome = "refused"
	Failed  Outcome = "failed" // Name is the gRPC code
	// FailedWrite repeats the Failed calls that went to the log. Members up to 0.8.0 do not report it.
	FailedWrite Outcome = "failed-write"
	Judged      Outcome = "judged" // Name is the verdict, and Where the member that it is about
	Paused      Outcome = "paused" // pauses of the member Where, during which calls waited in its sockets
)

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
}

// Since returns what has happened after an earlier record of the same Recorder.
func (r Record) Since(earlier Record) Record {
	d := Record{Seconds: r.Seconds - earlier.Seconds, Count: r.Count - earlier.Count, SlowAbove: r.SlowAbove}
	d.Writes = r.Writes - earlier.Writes
	for _, g := range r.Groups {
		if i := earlier.index(g.Label); i >= 0 {
			was := earlier.Groups[i]
			g.Count, g.Seconds, g.Bursts = g.Count-was.Count, g.Seconds-was.Seconds, max(g.Bursts-was.Bursts, 1)
		}
		if g.Count > 0 {
			g.Peaks = slices.DeleteFunc(slices.Clone(g.Peaks), func(p Peak) bool { return p.Age > d.Seconds })
			d.Groups = append(d.Groups, g)
		}
	}
	return d
}

// Merge adds the record of another member.
func (r *Record) Merge(other Record) {
	r.Count += other.Count
	r.Writes += other.Writes
	r.Seconds, r.SlowAbove = max(r.Seconds, other.Seconds), max(r.SlowAbove, other.SlowAbove)
	for _, g := range other.Groups {
		if i := r.index(g.Label); i >= 0 {
			r.Groups[i] = r.Groups[i].Add(g)
		} else {
			r.Groups = append(r.Groups, g)
		}
	}
}

func (r Record) index(l Label) int {
	return slices.IndexFunc(r.Groups, func(g Group) bool { return g.Label == l })
}

// Total adds up the groups with an outcome. Its label is that of the group with the most time.
func (r Record) Total(o Outcome) (sum Group) {
	longestFirst := func(a, b Group) int { return cmp.Compare(b.Seconds, a.Seconds) }
	for _, g := range slices.SortedStableFunc(slices.Values(r.Groups), longestFirst) {
		if g.Outcome == o {
			sum = sum.Add(g)
		}
	}
	return sum
}

// Troubled reports whether any call was slow, refused or failed, or may have waited for a paused member.
func (r Record) Troubled() bool { return len(r.Groups) > 0 }

// String describes the record in a sentence.
func (r Record) String() string {
	var parts []string
	add := func(g Group, format string, args ...any) {
		if g.Count > 0 {
			parts = append(parts, fmt.Sprintf(format, args...)+Ago(g.Age)+")")
		}
	}
	slow, refused, failed, paused := r.Total(Slow), r.Total(Refused), r.Total(Failed), r.Total(Paused)
	mostly := ""
	if g := r.Total(Judged); g.Count > 0 {
		mostly = "mostly " + strings.TrimSuffix(g.Name+" on "+g.Where, " on ") + ", "
	}
	add(slow, "%s slow (up to %s without transfer, %s", were(slow.Count), Duration(slow.Longest()), mostly)
	add(refused, "%s refused (", were(refused.Count))
	add(failed, "%.0f failed (mostly %s, ", failed.Count, failed.Name)
	add(paused, "some may have waited while %s was paused (up to %s, ", paused.Where, Duration(paused.Longest()))
	if parts == nil {
		parts = []string{"none failed or took over " + Duration(r.SlowAbove) + ", not counting their transfer"}
	}
	return fmt.Sprintf("Calls in the last %s: %.0f; %s.", Duration(r.Seconds), r.Count, strings.Join(parts, "; "))
}

func were(n float64) string {
	if n == 1 {
		return "1 was"
	}
	return fmt.Sprintf("%.0f were", n)
}

// Duration formats seconds with about two digits.
func Duration(seconds float64) string {
	return text.Duration(time.Duration(seconds * float64(time.Second)))
}

// Ago formats the age of the last of some events.
func Ago(seconds float64) string { return fmt.Sprintf("most recently %.0f s ago", max(seconds, 1)) }
