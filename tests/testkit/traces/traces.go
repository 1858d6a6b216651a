// Package traces checks the shape of exported traces.
package traces

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"sluice/internal/gates"
)

// Span is an exported span. Times are nanoseconds.
type Span struct {
	ID, Parent, Name, Member string
	Start, End               int64
	Attributes               map[string]string
	Links                    int
	Follows                  bool // it has a link to its own parent, which Jaeger shows as FOLLOWS_FROM
	Failed                   bool
}

// Took returns the span's duration.
func (s Span) Took() time.Duration { return time.Duration(s.End - s.Start) }

// Unfinished reports whether the span was cut short.
func (s Span) Unfinished() bool { return s.Attributes["sluice.unfinished"] != "" }

// Trace is all spans with one trace ID.
type Trace []Span

// Root returns the first of the spans whose parent is not in the trace, and their number.
func (t Trace) Root() (root Span, n int) {
	for _, s := range slices.Backward(t) {
		if !slices.ContainsFunc(t, func(p Span) bool { return p.ID == s.Parent }) {
			root, n = s, n+1
		}
	}
	return root, n
}

// Longest returns a member's longest span with this name, or a zero Span.
func (t Trace) Longest(member, name string) (found Span) {
	for _, s := range t {
		if s.Member == member && s.Name == name && s.Took() >= found.Took() {
			found = s
		}
	}
	return found
}

// CriticalPath returns the time that Jaeger's critical path spends in each span, by ID.
//
// Jaeger 2.12 works in whole microseconds. It skips a span that follows from its parent, orders the other children
// by their ends and then their starts, and only then cuts them to their parent. Going backwards through a span, it
// enters the child that ends last, then the last one that ends before that one starts.
func (t Trace) CriticalPath() map[string]time.Duration {
	path := map[string]time.Duration{}
	micros := func(s Span) (start, end int64) { return s.Start / 1e3, s.Start/1e3 + (s.End-s.Start)/1e3 }
	byEnd := slices.SortedStableFunc(slices.Values(t), func(a, b Span) int {
		startA, endA := micros(a)
		startB, endB := micros(b)
		return cmp.Or(cmp.Compare(endB, endA), cmp.Compare(startA, startB))
	})
	byEnd = slices.DeleteFunc(byEnd, func(s Span) bool { return s.Follows })
	var visit func(id string, from, to int64)
	visit = func(id string, from, to int64) {
		own, before := to-from, to+1
		for _, child := range byEnd {
			start, end := micros(child)
			if child.Parent == id && start < to && (start >= from || end > from) && min(end, to) < before {
				before = max(start, from)
				own -= min(end, to) - before
				visit(child.ID, before, min(end, to))
			}
		}
		path[id] = time.Duration(own) * time.Microsecond
	}
	root, _ := t.Root()
	from, to := micros(root)
	visit(root.ID, from, to)
	return path
}

// Check verifies the rules that Jaeger's critical path needs. The trace is one tree, and its root has no link. Each
// stage of the serving member that took most of the request's time is on the path, or else the other members are.
// The exception is a sync that the request did not wait for.
func (t Trace) Check() error {
	root, roots := t.Root()
	if roots != 1 || root.Links > 0 {
		return fmt.Errorf("%d roots, and %d links on the root", roots, root.Links)
	}
	path, ids := t.CriticalPath(), map[string]bool{}
	_, throughPeers := path[t.Longest(root.Member, "replication").ID]
	for _, s := range t {
		if ids[s.ID] || s.End < s.Start {
			return fmt.Errorf("%s on %s has a duplicate ID or a negative duration", s.Name, s.Member)
		}
		ids[s.ID] = true
		concurrent := slices.Contains([]string{"replication", "watch", "sent", "heartbeat"}, s.Name) ||
			gates.Table[s.Name].Within != nil // several gates can be closed at once
		besidePeers := slices.Contains([]string{"persist-wait", "persist", "write", "fsync", "quorum"}, s.Name)
		within := s.Member == root.Member && s.Start >= root.Start && s.End <= root.End
		slow := 2*s.Took() > root.Took() && s.Took() > 10*time.Microsecond
		required := within && slow && !concurrent && (!besidePeers || !throughPeers)
		if _, on := path[s.ID]; required && !on && !t.inLateSync(s) {
			return fmt.Errorf("the critical path misses %s, which took %v of %v", s.Name, s.Took(), root.Took())
		}
	}
	return nil
}

// inLateSync reports whether s belongs to a sync that is marked as off the critical path, and whose times justify the
// mark: it was still running when its member passed the entry on to apply.
func (t Trace) inLateSync(s Span) bool {
	var belongs bool
	var synced int64
	for _, p := range t {
		if p.Follows && p.Member == s.Member && (p.Name == "persist-wait" || p.Name == "persist") {
			belongs = belongs || p.ID == s.ID || p.ID == s.Parent
			synced = max(synced, p.End+int64(time.Microsecond)) // every span is exported this much shorter
		}
	}
	return belongs && slices.ContainsFunc(t, func(next Span) bool {
		return next.Member == s.Member && (next.Name == "commit" || next.Name == "apply") && next.Start < synced
	})
}

// String lists the spans, one on each line.
func (t Trace) String() string {
	var out strings.Builder
	root, _ := t.Root()
	for _, s := range t {
		fmt.Fprintf(&out, "%s %s at %v for %v, %.4s below %.4s %v\n",
			s.Member, s.Name, time.Duration(s.Start-root.Start), s.Took(), s.ID, s.Parent, s.Attributes)
	}
	return out.String()
}
