package condition

import (
	"maps"
	"slices"
	"strings"
	"sync"
)

// These bound a member's list, so that its peers accept it.
const (
	perSourceMax = 16
	textBytesMax = 2048
)

// Set holds the current conditions of one member, by the name of their source. It is safe for concurrent use. The zero
// value is empty, and a nil Set discards what it is given.
type Set struct {
	mu      sync.Mutex // guards sources: components write, requests and scrapes read
	sources map[string]func() []Condition
}

// Report replaces the conditions of source. They stay until its next Report or Clear, or until the member restarts.
func (s *Set) Report(source string, list ...Condition) {
	list = slices.Clone(list)
	s.Probe(source, func() []Condition { return list })
}

// Clear ends the conditions of source.
func (s *Set) Clear(source string) { s.Report(source) }

// Probe makes List call current for the conditions of source, so that they cannot be stale. current must be quick and
// safe for concurrent use.
func (s *Set) Probe(source string, current func() []Condition) {
	if s == nil {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.sources == nil {
		s.sources = map[string]func() []Condition{}
	}
	s.sources[source] = current
}

// From returns the current conditions of one source.
func (s *Set) From(source string) []Condition {
	s.mu.Lock()
	current := s.sources[source]
	s.mu.Unlock()
	if current == nil {
		return nil
	}
	return current()
}

// List returns the current conditions, in the order of their sources' names.
func (s *Set) List() (list []Condition) {
	if s == nil {
		return nil
	}
	s.mu.Lock()
	sources := maps.Clone(s.sources)
	s.mu.Unlock()
	for _, name := range slices.Sorted(maps.Keys(sources)) {
		current := slices.Clone(sources[name]())
		if len(current) > perSourceMax {
			Sort(current)
			current = current[:perSourceMax]
		}
		for _, c := range current {
			c.Text, c.private = shorten(c.Text), shorten(c.private)
			list = append(list, c)
		}
	}
	return list
}

func shorten(text string) string {
	if len(text) <= textBytesMax {
		return text
	}
	return strings.ToValidUTF8(text[:textBytesMax], "") + "…"
}
