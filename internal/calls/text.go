package calls

import (
	"fmt"
	"strings"
	"time"

	"sluice/internal/text"
)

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
	add(slow, "%s slow (up to %s in the server, %s", were(slow.Count), Duration(slow.Longest()), mostly)
	add(refused, "%s refused (%s", were(refused.Count), commonest(r.Total(RefusedFor)))
	rejected := r.Total(Rejected)
	add(rejected, "%s rejected (%s", were(rejected.Count), commonest(rejected))
	add(failed, "%.0f failed (mostly %s, ", failed.Count, failed.Name)
	// A member that resumes serves the calls in its sockets before it learns that their clients have given up.
	add(paused, "some may have waited, or timed out uncounted, while %s was paused (up to %s, ",
		paused.Where, Duration(paused.Longest()))
	if parts == nil {
		parts = []string{"none failed or took over " + Duration(r.SlowAbove) + " in the server"}
	}
	return fmt.Sprintf("Calls in the last %s: %.0f; %s.", Duration(r.Seconds), Attempts(r), strings.Join(parts, "; "))
}

func commonest(reasons Group) string {
	if reasons.Count == 0 { // a call and its reason are not counted in one step
		return ""
	}
	return "mostly: " + reasons.Name + ", "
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
