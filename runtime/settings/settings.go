package settings

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/agnivade/levenshtein"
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
	FromSaved       Origin = "saved"
)

// Default is the value of a Change that selects the default of a setting in the table.
const Default = "default"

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
	// Warning says why the value has no effect, if it has none.
	Warning string `json:"warning,omitempty"`
	// Restart is nil if the member does not report it.
	Restart *Restart `json:"restart,omitempty"`
	// Effective is the value in effect, if the member has adapted it and it differs from Value.
	Effective string `json:"effective,omitempty"`
	// Note says what the value leads to, such as where the traces are.
	Note string `json:"note,omitempty"`
	// Until is when a temporary change ends, and Then is the value that follows it.
	Until *time.Time `json:"until,omitempty"`
	Then  string     `json:"then,omitempty"`
}

// Restart is the value that a setting will have after a restart with the same flags, variables and file.
type Restart struct {
	Value      string `json:"value"`
	Origin     Origin `json:"origin"`
	Configured string `json:"configured"` // what Value would be if nothing were saved
}

// Change is one setting's new value.
type Change struct{ Name, Value string }

// Rules is the only setting whose value names keys.
const Rules = "admission-shares"

// Config of a Registry.
type Config struct {
	Logger *zap.Logger              // nil discards
	Now    func() time.Time         // nil is time.Now
	Origin func(name string) Origin // of the values at the start; nil: all are defaults
	// Ceilings are the largest values that fit the memory limit. They lower what Default selects.
	Ceilings map[string]int64
	// Warning returns Value.Warning. It may be nil.
	Warning func(name, value string) string
	// RuleChanges describes the difference between two values of Rules. It may be nil.
	RuleChanges func(old, now string) string
}

// Registry holds the settings of one member. Add is called before others use it; the other methods may be called by
// anybody.
type Registry struct {
	cfg Config

	mu   sync.Mutex // guards below; held while a change is made, so that changes follow on each other
	list []*entry   // by name
	// observers are called after each change.
	observers []func()
}

type entry struct {
	Setting
	start string
	saved bool // start comes from Restore
	by    string
	at    time.Time
	undo  *undo // nil unless the value is temporary
}

// New makes an empty registry.
func New(cfg Config) *Registry {
	cfg.Logger = cmp.Or(cfg.Logger, zap.NewNop())
	if cfg.Now == nil {
		cfg.Now = time.Now
	}
	if cfg.Origin == nil {
		cfg.Origin = func(string) Origin { return FromDefault }
	}
	if cfg.Warning == nil {
		cfg.Warning = func(string, string) string { return "" }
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
	v.Warning = r.cfg.Warning(v.Name, v.Value)
	if e.effective != nil {
		if now := e.unit.Format(e.effective()); now != v.Value {
			v.Effective = now
		}
	}
	if e.saved {
		v.Origin = FromSaved
	}
	if e.note != nil {
		v.Note = e.note()
	}
	if e.undo != nil {
		v.Until, v.Then = new(e.undo.end.at), e.undo.value
	}
	if e.unit.Numeric() {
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
func (r *Registry) Begin(changes []Change) error { return r.begin(changes, false) }

// Restore is Begin for a value that was saved before a restart. Its origin is FromSaved.
func (r *Registry) Restore(change Change) error { return r.begin([]Change{change}, true) }

func (r *Registry) begin(changes []Change, saved bool) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	steps, err := r.prepare(changes)
	for _, s := range steps {
		s.apply()
		s.start, s.saved = s.get(), saved
		r.cfg.Logger.Info("setting given at the start", zap.String("setting", s.name), zap.String("value", s.start),
			zap.Bool("saved", saved))
	}
	return err
}

// step is a change that was checked.
type step struct {
	*entry
	text  string // the new value, as it was given
	apply func()
}

// prepare checks all changes and returns them, or what is wrong with them. mu is held.
func (r *Registry) prepare(changes []Change) ([]step, error) {
	var steps []step
	var wrong []string
	for i, c := range changes {
		at, found := r.find(c.Name)
		if !found {
			wrong = append(wrong, Unknown(c.Name, r.names()).Error())
			continue
		}
		if slices.ContainsFunc(changes[:i], func(x Change) bool { return x.Name == c.Name }) {
			wrong = append(wrong, c.Name+" is set twice")
			continue
		}
		apply, err := r.list[at].prepare(r.resolve(c))
		if err != nil {
			wrong = append(wrong, fmt.Sprintf("%s=%q: %v", c.Name, c.Value, err))
			continue
		}
		steps = append(steps, step{r.list[at], r.resolve(c), apply})
	}
	if len(wrong) > 0 {
		return nil, fmt.Errorf("%s: %w", strings.Join(wrong, "; "), ErrInvalid)
	}
	return steps, nil
}

// resolve returns the value of a change, with Default replaced.
func (r *Registry) resolve(c Change) string {
	s, inTable := Lookup(c.Name)
	if c.Value != Default || !inTable {
		return c.Value
	}
	if s.Type == Bool {
		return cmp.Or(s.Default, "false")
	}
	if !s.Type.Numeric() {
		return s.Default
	}
	n := s.DefaultNumber()
	if ceiling, limited := r.cfg.Ceilings[c.Name]; limited && (n == 0 || n > ceiling) { // 0 is unlimited
		n = ceiling
	}
	return s.Type.Format(n)
}

func (r *Registry) names() (names []string) {
	for _, e := range r.list {
		names = append(names, e.name)
	}
	return names
}

// Unknown returns the error for a name that is not among the tunable ones. It suggests similar names.
func Unknown(name string, tunable []string) error {
	if s, ok := Lookup(name); ok && !s.Tunable {
		return fmt.Errorf("%s is not tunable; set --%s and restart the member", name, name)
	}
	const typosMax = 2
	var near []string
	for _, other := range tunable {
		if name != "" && (strings.Contains(other, name) || strings.Contains(name, other)) ||
			len(name) <= len(other)+typosMax && levenshtein.ComputeDistance(name, other) <= min(typosMax, len(name)/4) {
			near = append(near, other)
		}
	}
	if len(near) == 0 {
		return fmt.Errorf("unknown setting %q", name)
	}
	return fmt.Errorf("unknown setting %q; similar settings: %s", name, strings.Join(near, ", "))
}
