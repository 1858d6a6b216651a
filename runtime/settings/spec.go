package settings

import (
	"errors"
	"fmt"
	"iter"
	"math"
	"slices"
	"strconv"
	"strings"
	"sync"
)

// Spec declares one setting. Its flag, environment variable, file key, help and reference entry derive from it.
type Spec struct {
	Name    string
	Type    Unit
	Default string // spelled as a flag value; empty is the type's zero value
	Help    string

	Min, Max string   // inclusive bounds of a number, spelled as flag values; empty is unbounded
	Choices  []string // the valid values of a text; empty allows any
	Startup  Leniency // invalid values that are tolerated at start-up

	// ZeroIsDefault says that 0 at start-up selects Default. The Field stays 0 in config.Default.
	ZeroIsDefault bool
	// Tunable says that the setting can change while the member runs. Its owner registers it with Bind or BindText.
	Tunable bool
	// Routine puts a tunable setting among those that sluice tune lists first.
	Routine bool
	// Guarded says that a change can raise an alarm or delete data. Its owner uses Setting.Guarded.
	Guarded bool
	// Secret keeps the value out of logs.
	Secret bool
	// Shared says that all members must have the same value, because the cluster's behaviour would otherwise depend on
	// which one leads or responds. A difference is a finding. Its checksum is public, so it must not be Secret.
	Shared bool

	// Field is the path of the config.Config field that holds the value. Numbers, booleans and texts need none:
	// Config.Number, Config.Bool and Config.Text read them by name.
	Field string
	// FileKeys are the dotted paths in the configuration file, if they differ from Name. The last one present wins.
	FileKeys []string
	// FileOnly settings have no flag or variable, and NotInFile settings have no file key. Both follow etcd.
	FileOnly, NotInFile bool

	// NoEffect is the reason why the setting is accepted but ignored.
	NoEffect string
	// Requires names the boolean setting, text setting or feature gate without which this setting has no effect.
	Requires string
}

// Leniency says which values outside a setting's bounds or choices only cause a warning at start-up. It keeps
// command lines working that etcd or an earlier release accepts. New settings are Strict.
type Leniency int

// The levels of leniency.
const (
	Strict Leniency = iota
	AnyPositive
	AnyNonNegative
	AnyValue
)

// Group is a section of the settings table.
type Group struct {
	Title     string
	Extension bool // etcd does not have these settings
	Specs     []Spec
}

// Table returns all settings in the order of the help text. Callers must not modify them.
func Table() []Group {
	return []Group{
		{Title: "Member", Specs: memberSpecs},
		{Title: "Storage", Specs: storageSpecs},
		{Title: "Clustering", Specs: clusterSpecs},
		{Title: "Discovery", Specs: discoverySpecs},
		{Title: "Security", Specs: securitySpecs},
		{Title: "Auth", Specs: authSpecs},
		{Title: "Profiling and Monitoring", Specs: monitoringSpecs},
		{Title: "Logging", Specs: loggingSpecs},
		{Title: "Distributed tracing", Specs: distributedTracingSpecs},
		{Title: "Request tracing", Specs: requestTracingSpecs, Extension: true},
		{Title: "Operations", Specs: operationSpecs, Extension: true},
		{Title: "Recovery", Specs: recoverySpecs, Extension: true},
		{Title: "Memory and admission", Specs: admissionSpecs, Extension: true},
		{Title: "Pipeline", Specs: pipelineSpecs, Extension: true},
		{Title: "Unsafe feature", Specs: unsafeSpecs},
	}
}

// All iterates over the settings of the table.
func All() iter.Seq[Spec] {
	return func(yield func(Spec) bool) {
		for _, group := range Table() {
			for _, s := range group.Specs {
				if !yield(s) {
					return
				}
			}
		}
	}
}

var byName = sync.OnceValue(func() map[string]Spec {
	index := map[string]Spec{}
	for s := range All() {
		index[s.Name] = s
	}
	return index
})

// Lookup finds a setting by name.
func Lookup(name string) (Spec, bool) {
	s, ok := byName()[name]
	return s, ok
}

// MustLookup is Lookup for names written in code. It panics if the table has no such setting.
func MustLookup(name string) Spec {
	s, ok := Lookup(name)
	if !ok {
		panic(fmt.Sprintf("settings: %q is not in the table", name))
	}
	return s
}

// DefaultNumber returns the default of a numeric setting. Durations are in nanoseconds.
func (s Spec) DefaultNumber() int64 { return s.number(s.Default, 0) }

// Bounds returns the inclusive range of a numeric setting.
func (s Spec) Bounds() (low, high int64) {
	return s.number(s.Min, math.MinInt64), s.number(s.Max, math.MaxInt64)
}

func (s Spec) number(text string, ifEmpty int64) int64 {
	if text == "" {
		return ifEmpty
	}
	n, err := s.Type.Parse(text)
	if err != nil {
		panic(fmt.Sprintf("settings: %q in the table entry of %s: %v", text, s.Name, err))
	}
	return n
}

// Keys returns the setting's dotted paths in the configuration file.
func (s Spec) Keys() []string {
	if s.FileKeys == nil && !s.NotInFile {
		return []string{s.Name}
	}
	return slices.Clone(s.FileKeys)
}

// Bind connects a tunable number of the table to its owner. If the member started with a value above the table's
// maximum, that value is the maximum, so that every change can be undone.
func Bind[N ~int | ~int64](name string, get func() N, set func(N)) Setting {
	s := mustBeTunable(name)
	low, high := s.Bounds()
	return Number(name, s.Type, low, max(high, int64(get())), s.Help,
		func() int64 { return int64(get()) }, func(n int64) { set(N(n)) })
}

// BindText connects a tunable text of the table to its owner. prepare validates a value and returns the function
// that applies it. The table's Choices are checked first.
func BindText(name string, get func() string, prepare func(string) (apply func(), err error)) Setting {
	s := mustBeTunable(name)
	return String(name, s.Help, get, func(text string) (func(), error) {
		if s.Choices != nil && !slices.Contains(s.Choices, text) {
			return nil, fmt.Errorf("want one of %s", strings.Join(s.Choices, ", "))
		}
		return prepare(text)
	})
}

// BindBool is BindText for a boolean.
func BindBool(name string, get func() bool, prepare func(bool) (apply func(), err error)) Setting {
	s := BindText(name, func() string { return strconv.FormatBool(get()) }, func(text string) (func(), error) {
		on, err := strconv.ParseBool(text)
		if err != nil {
			return nil, errors.New("want true or false")
		}
		return prepare(on)
	})
	s.unit = Bool
	return s
}

func mustBeTunable(name string) Spec {
	s := MustLookup(name)
	if !s.Tunable {
		panic(fmt.Sprintf("settings: the table does not declare %s tunable", name))
	}
	return s
}
