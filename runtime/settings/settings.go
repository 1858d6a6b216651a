package settings

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"go.uber.org/zap"
)

// ErrInvalid is wrapped by every refusal of a change: an unknown name, or a value out of bounds.
var ErrInvalid = errors.New("no settings were changed")

// Origin says where a value comes from.
type Origin string

// The origins.
const (
	FromDefault     Origin = "default"
	FromFlag        Origin = "flag"
	FromEnvironment Origin = "environment"
	FromFile        Origin = "file"
	FromChange      Origin = "changed"
	FromMemoryLimit Origin = "memory-limit"
)

// Value is a setting as it is in force.
type Value struct {
	Name   string `json:"name"`
	Value  string `json:"value"`
	Unit   Unit   `json:"unit"`
	Min    string `json:"min,omitempty"` // inclusive, as Max; both are empty for a text
	Max    string `json:"max,omitempty"`
	Start  string `json:"start"` // the value that the member started with
	Origin Origin `json:"origin"`
	// By and At tell of the last change; empty and nil if there was none.
	By   string     `json:"by,omitempty"`
	At   *time.Time `json:"at,omitempty"`
	Help string     `json:"help"`
}

// Change is one setting's new value.
type Change struct{ Name, Value string }

// Config of a Registry.
type Config struct {
	Logger *zap.Logger              // nil discards
	Now    func() time.Time         // nil is time.Now
	Origin func(name string) Origin // of the values at the start; nil: all are defaults
}

// Registry holds the settings of one member. Add is called before others use it; the other methods may be called by
// anybody.
type Registry struct {
	cfg Config

	mu   sync.Mutex // guards below; held while a change is made, so that changes follow on each other
	list []*entry   // by name
}

type entry struct {
	Setting
	start string
	by    string
	at    time.Time
}

// New makes an empty registry.
func New(cfg Config) *Registry {
	if cfg.Logger == nil {
		cfg.Logger = zap.NewNop()
	}
	if cfg.Now == nil {
		cfg.Now = time.Now
	}
	if cfg.Origin == nil {
		cfg.Origin = func(string) Origin { return FromDefault }
	}
	return &Registry{cfg: cfg}
}

// Add takes settings in. Their values of now are those of the start. A name that is there already is a bug.
func (r *Registry) Add(list ...Setting) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, s := range list {
		at, found := r.find(s.name)
		if found {
			panic(fmt.Sprintf("settings: %s is there already", s.name))
		}
		r.list = slices.Insert(r.list, at, &entry{Setting: s, start: s.get()})
	}
}

func (r *Registry) find(name string) (int, bool) {
	return slices.BinarySearchFunc(r.list, name, func(e *entry, n string) int { return cmp.Compare(e.name, n) })
}

// List returns all settings by name.
func (r *Registry) List() []Value {
	r.mu.Lock()
	defer r.mu.Unlock()
	out := make([]Value, 0, len(r.list))
	for _, e := range r.list {
		out = append(out, r.value(e))
	}
	return out
}

// Get returns the current value of a setting, spelled as in List.
func (r *Registry) Get(name string) (value string, found bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	at, found := r.find(name)
	if !found {
		return "", false
	}
	return r.list[at].get(), true
}

func (r *Registry) value(e *entry) Value {
	v := Value{
		Name: e.name, Value: e.get(), Unit: e.unit, Start: e.start, Origin: r.cfg.Origin(e.name), Help: e.help,
	}
	if e.unit != Text {
		v.Min, v.Max = e.unit.Format(e.min), e.unit.Format(e.max)
	}
	if !e.at.IsZero() {
		v.Origin, v.By, v.At = FromChange, e.by, new(e.at)
	}
	return v
}

// Check says whether Change would make the changes. An error wraps ErrInvalid and names every one that it would not.
func (r *Registry) Check(changes []Change) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	_, err := r.prepare(changes)
	return err
}

// Begin makes changes that belong to the start: what they set counts as the value that the member started with, and
// comes from where Config.Origin says. Errors as Check.
func (r *Registry) Begin(changes []Change) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	steps, err := r.prepare(changes)
	for _, s := range steps {
		s.apply()
		s.start = s.get()
		r.cfg.Logger.Info("setting given at the start", zap.String("setting", s.name), zap.String("value", s.start))
	}
	return err
}

// Change makes all changes or none, and returns the settings that it was asked for as they are then. by says who asks;
// it stands in the log. Errors as Check.
func (r *Registry) Change(changes []Change, by string) ([]Value, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	steps, err := r.prepare(changes)
	if err != nil {
		return nil, err
	}
	out := make([]Value, 0, len(steps))
	for _, s := range steps {
		old := s.get()
		s.apply()
		s.by, s.at = by, r.cfg.Now()
		r.cfg.Logger.Info("setting changed", zap.String("setting", s.name),
			zap.String("old", old), zap.String("new", s.get()), zap.String("by", by))
		out = append(out, r.value(s.entry))
	}
	return out, nil
}

// step is a change that was checked.
type step struct {
	*entry
	apply func()
}

// prepare checks all changes and returns them, or what is wrong with them. mu is held.
func (r *Registry) prepare(changes []Change) ([]step, error) {
	var steps []step
	var wrong []string
	for i, c := range changes {
		at, found := r.find(c.Name)
		if !found {
			wrong = append(wrong, r.unknown(c.Name))
			continue
		}
		if slices.ContainsFunc(changes[:i], func(x Change) bool { return x.Name == c.Name }) {
			wrong = append(wrong, c.Name+" is set twice")
			continue
		}
		apply, err := r.list[at].prepare(c.Value)
		if err != nil {
			wrong = append(wrong, fmt.Sprintf("%s=%q: %v", c.Name, c.Value, err))
			continue
		}
		steps = append(steps, step{r.list[at], apply})
	}
	if len(wrong) > 0 {
		return nil, fmt.Errorf("%s: %w", strings.Join(wrong, "; "), ErrInvalid)
	}
	return steps, nil
}

// unknown names the settings that come nearest to a name that there is not.
func (r *Registry) unknown(name string) string {
	if s, ok := Lookup(name); ok && !s.Tunable {
		return fmt.Sprintf("%s is not tunable; set --%s and restart the member", name, name)
	}
	var near []string
	for _, e := range r.list {
		if name != "" && (strings.Contains(e.name, name) || strings.Contains(name, e.name)) {
			near = append(near, e.name)
		}
	}
	if len(near) == 0 {
		return fmt.Sprintf("unknown setting %q", name)
	}
	return fmt.Sprintf("unknown setting %q; similar settings: %s", name, strings.Join(near, ", "))
}
