package settings

import (
	"fmt"
	"time"
)

// The bounds of Request.For.
const (
	ForMin = time.Second
	ForMax = 24 * time.Hour
)

// byTimer is the author of the change that ends a temporary one.
const byTimer = "the end of --for"

// undo is the state to which a setting returns after a temporary change.
type undo struct {
	end   *deadline
	apply func()
	value string
	by    string
	at    time.Time
}

// deadline is the end of one request. Its settings return together.
type deadline struct {
	at    time.Time
	timer *time.Timer
}

// checkTemporary returns why a change of this setting cannot end after d. mu is held.
func (e *entry) checkTemporary(d time.Duration) error {
	switch {
	case d == 0:
		return nil
	case d < ForMin || d > ForMax:
		return fmt.Errorf("--for must be between %v and %v", ForMin, ForMax)
	case e.harm != nil:
		return fmt.Errorf("%s cannot be changed with --for, because either the change or its end could raise an alarm "+
			"or delete data", e.name)
	case e.undo != nil:
		return nil
	}
	if _, err := e.prepare(e.get()); err != nil {
		return fmt.Errorf("%s cannot be changed with --for, because it could not return to %s: %w", e.name, e.get(), err)
	}
	return nil
}

// schedule makes the steps temporary, or lasting if d is 0. It precedes them. A temporary change that follows another
// one replaces its end, and returns to the value from before both. mu is held.
func (r *Registry) schedule(steps []step, d time.Duration) {
	var end *deadline
	if d > 0 {
		end = &deadline{at: r.cfg.Now().Add(d)}
		end.timer = time.AfterFunc(d, func() { r.expire(end) })
	}
	for _, s := range steps {
		next := s.undo
		r.detach(s.entry)
		if end == nil {
			continue
		}
		if next == nil {
			next = &undo{value: s.get(), by: s.by, at: s.at}
			next.apply, _ = s.prepare(next.value) // checkTemporary has tried it
		}
		next.end, s.undo = end, next
	}
}

// detach keeps a setting at its current value, and stops a timer that no other setting needs. mu is held.
func (r *Registry) detach(e *entry) {
	if e.undo == nil {
		return
	}
	end := e.undo.end
	e.undo = nil
	if len(r.endingAt(end)) == 0 {
		end.timer.Stop()
	}
}

func (r *Registry) endingAt(end *deadline) (entries []*entry) {
	for _, e := range r.list {
		if e.undo != nil && e.undo.end == end {
			entries = append(entries, e)
		}
	}
	return entries
}

func (r *Registry) expire(end *deadline) {
	r.mu.Lock()
	defer r.mu.Unlock()
	entries := r.endingAt(end)
	for _, e := range entries {
		r.set(e, e.undo.apply, byTimer, 0)
		e.by, e.at, e.undo = e.undo.by, e.undo.at, nil
	}
	if len(entries) > 0 {
		r.notify()
	}
}

// Close stops the timers of temporary changes, before the member stops.
func (r *Registry) Close() {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, e := range r.list {
		r.detach(e)
	}
}
