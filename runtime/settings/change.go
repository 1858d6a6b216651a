package settings

import (
	"fmt"
	"time"

	"go.uber.org/zap"

	"sluice/internal/event"
)

// Request is a change of one or more settings while the member runs.
type Request struct {
	Changes []Change
	By      string // who asks, for the log
	// Expected makes the request fail unless these settings have these values, spelled as in List.
	Expected map[string]string
	// For, unless it is 0, is how long the change lasts.
	For time.Duration
	// Confirmed permits a change that raises an alarm, or deletes backups or history.
	Confirmed bool
}

// Change is Apply for a lasting change without conditions.
func (r *Registry) Change(changes []Change, by string) ([]Value, error) {
	return r.Apply(Request{Changes: changes, By: by})
}

// Verify returns the error that Apply would return now. It changes nothing.
func (r *Registry) Verify(req Request) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	_, err := r.admit(req)
	return err
}

// Apply makes all changes or none, and returns the new values. An error wraps ErrInvalid.
func (r *Registry) Apply(req Request) ([]Value, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	steps, err := r.admit(req)
	if err != nil {
		return nil, err
	}
	r.schedule(steps, req.For)
	for _, s := range steps {
		r.set(s.entry, s.apply, req.By, req.For)
	}
	r.notify()
	out := make([]Value, 0, len(steps))
	for _, s := range steps {
		v := r.value(s.entry)
		if v.Warning != "" {
			r.cfg.Logger.Warn("setting has no effect", zap.String("setting", v.Name), zap.String("reason", v.Warning))
		}
		out = append(out, v)
	}
	return out, nil
}

// Observe calls fn after each Apply and each end of a temporary change, once all of its values are set. fn must not
// call the registry.
func (r *Registry) Observe(fn func()) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.observers = append(r.observers, fn)
}

func (r *Registry) notify() {
	for _, fn := range r.observers {
		fn()
	}
}

// admit checks a request, and returns its steps. mu is held.
func (r *Registry) admit(req Request) ([]step, error) {
	for name, value := range req.Expected {
		if at, found := r.find(name); !found || r.list[at].get() != value {
			return nil, fmt.Errorf("another command has just changed %s; try again: %w", name, ErrInvalid)
		}
	}
	steps, err := r.prepare(req.Changes)
	if err != nil {
		return nil, err
	}
	for _, s := range steps {
		if err := s.checkTemporary(req.For); err != nil {
			return nil, fmt.Errorf("%w: %w", err, ErrInvalid)
		}
		if s.harm == nil || req.Confirmed {
			continue
		}
		if harm := s.harm(s.text); harm != "" {
			return nil, fmt.Errorf("%s=%s %s; add --yes to confirm that: %w", s.name, s.text, harm, ErrInvalid)
		}
	}
	return steps, nil
}

// set calls apply, and records the change.
func (r *Registry) set(e *entry, apply func(), by string, lasts time.Duration) {
	old := e.get()
	apply()
	e.by, e.at = by, r.cfg.Now()
	limit := zap.Skip()
	if lasts > 0 {
		limit = zap.Duration("for", lasts)
	}
	r.cfg.Logger.Info("setting changed", zap.String("setting", e.name),
		zap.String("old", old), zap.String("new", e.get()), zap.String("by", by), limit, r.eventOf(e, old))
}

// eventOf returns the log field that records a change, unless the setting had that value already.
func (r *Registry) eventOf(s *entry, old string) zap.Field {
	now := s.get()
	if now == old {
		return zap.Skip()
	}
	e := event.New(event.Setting, "On {member}, %s was changed from %s to %s by %s.", s.name, old, now, s.by)
	if s.name == Rules {
		e = event.New(event.Setting, "On {member}, %s was changed by %s.", s.name, s.by)
		if r.cfg.RuleChanges != nil {
			e.Names = ": " + r.cfg.RuleChanges(old, now)
		}
	}
	e.Client = s.by
	return e.Repeatable(s.name + " " + event.Member).Field()
}
