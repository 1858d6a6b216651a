package config

import (
	"fmt"
	"math"
	"reflect"
	"slices"
	"strings"
	"sync"
	"time"

	"sluice/runtime/settings"
)

// scalar holds the value of a setting that has no field in Config. The setting's type selects the field in use.
type scalar struct {
	number int64
	text   string
	on     bool
}

// Default returns the settings of a start without arguments. Fields in which 0 selects the default are left at 0.
func Default() *Config {
	c := &Config{FeatureGates: defaultGates(), scalars: map[string]*scalar{}}
	for s := range settings.All() {
		if s.Field == "" {
			c.scalars[s.Name] = new(scalar)
		}
		if !s.ZeroIsDefault {
			c.setDefault(s)
		}
	}
	return c
}

func (c *Config) setDefault(s settings.Spec) {
	if s.Default == "" {
		return
	}
	if err := c.flagValue(s).Set(s.Default); err != nil {
		panic(fmt.Sprintf("config: default %q of %s: %v", s.Default, s.Name, err))
	}
}

// fieldIndexes maps each Spec.Field to its position in Config.
var fieldIndexes = sync.OnceValue(func() map[string][]int {
	indexes := map[string][]int{}
	for s := range settings.All() {
		if s.Field == "" {
			continue
		}
		t := reflect.TypeFor[Config]()
		for name := range strings.SplitSeq(s.Field, ".") {
			f, ok := t.FieldByName(name)
			if !ok {
				panic(fmt.Sprintf("config: setting %s names the unknown field %s", s.Name, s.Field))
			}
			t, indexes[s.Field] = f.Type, append(indexes[s.Field], f.Index...)
		}
	}
	return indexes
})

// field returns the variable that holds a setting.
func (c *Config) field(s settings.Spec) reflect.Value {
	if s.Field != "" {
		return reflect.ValueOf(c).Elem().FieldByIndex(fieldIndexes()[s.Field])
	}
	switch v := c.scalars[s.Name]; {
	case v == nil: // c is a struct literal
		return Default().field(s)
	case s.Type.Numeric():
		return reflect.ValueOf(&v.number).Elem()
	case s.Type == settings.Bool:
		return reflect.ValueOf(&v.on).Elem()
	default:
		return reflect.ValueOf(&v.text).Elem()
	}
}

// Number returns the value of a numeric setting, or its default where 0 selects that. Durations are in nanoseconds.
// Like Bool and Text, it does not include changes made by --tune, and it panics if the table has no such setting.
func (c *Config) Number(name string) int64 {
	s := settings.MustLookup(name)
	switch field := c.field(s); {
	case field.IsZero() && s.ZeroIsDefault:
		return s.DefaultNumber()
	case field.CanUint():
		return int64(min(field.Uint(), math.MaxInt64))
	default:
		return field.Int()
	}
}

// Duration returns the value of a setting that is a duration.
func (c *Config) Duration(name string) time.Duration { return time.Duration(c.Number(name)) }

// Bool returns the value of a boolean setting.
func (c *Config) Bool(name string) bool { return c.field(settings.MustLookup(name)).Bool() }

// Text returns the value of any setting as text. Callers that show it must check Spec.Secret.
func (c *Config) Text(name string) string {
	s := settings.MustLookup(name)
	if s.Type.Numeric() {
		return s.Type.Format(c.Number(name))
	}
	return c.flagValue(s).String()
}

// StartupChanges returns the values that reach a new member through its settings registry: those of --tune, and the
// tunable settings that were given and have no field in Config.
func (c *Config) StartupChanges() []settings.Change {
	var changes []settings.Change
	for _, pair := range c.Tune {
		name, value, _ := strings.Cut(pair, "=")
		changes = append(changes, settings.Change{Name: name, Value: value})
	}
	for s := range settings.All() {
		overridden := slices.ContainsFunc(changes, func(x settings.Change) bool { return x.Name == s.Name })
		if s.Tunable && s.Field == "" && c.given(s.Name) && !overridden {
			changes = append(changes, settings.Change{Name: s.Name, Value: c.Text(s.Name)})
		}
	}
	return changes
}

func (c *Config) given(name string) bool { return c.Origin(name) != settings.FromDefault }
