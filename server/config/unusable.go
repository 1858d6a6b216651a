package config

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"sluice/runtime/settings"
)

// etcd ignores the variables and file keys of Sluice's own settings, and scripts use some of those names for other
// purposes. So an unusable one never stops a member. It is ignored, in a way that cannot do harm.

// IgnoredSetting is a variable or file key of one of Sluice's own settings that could not be used.
type IgnoredSetting struct {
	Source string // the variable or key
	Effect string // what applies instead
	Err    error  // may quote the value

	switchOff string // the setting that turns on the feature which cannot run without this one
}

// safeValues replace an unusable value where the default would drop a protection that the operator may have asked for.
var safeValues = map[string]string{
	"audit-level":      "all",
	"guard-member-add": "true",
	"learner-first":    "true",
	"learner-role":     "replica", // never promoted automatically
	"metrics-page":     "false",
}

var errShadowed = errors.New("its flag is set too")

// isOwn reports whether a setting is one that etcd does not have.
func isOwn(name string) bool {
	return slices.ContainsFunc(settings.Table(), func(g settings.Group) bool {
		return g.Extension && slices.ContainsFunc(g.Specs, func(s settings.Spec) bool { return s.Name == name })
	})
}

// ignore replaces the value of a variable or key. If the setting belongs to a feature, applySwitches turns that off:
// with a default in its place, the feature could delete backups or send data unencrypted.
func (c *Config) ignore(s settings.Spec, origin settings.Origin, err error) {
	ignored := IgnoredSetting{
		Source: sourceOf(s.Name, origin), Effect: "the default applies", Err: err, switchOff: s.Requires,
	}
	c.reset(s)
	if value, ok := safeValues[s.Name]; ok {
		s.Default, ignored.Effect = value, fmt.Sprintf("--%s=%s applies", s.Name, value)
		c.setDefault(s)
	}
	if s.Requires != "" {
		ignored.Effect = "--" + s.Requires + " is off"
	}
	c.Ignored = append(slices.Clip(c.Ignored), ignored) // a clone shares the array
}

func sourceOf(name string, origin settings.Origin) string {
	if origin == settings.FromEnvironment {
		return EnvName(name)
	}
	return name
}

// reset gives a setting the state that it has in Default.
func (c *Config) reset(s settings.Spec) {
	c.field(s).SetZero()
	if !s.ZeroIsDefault {
		c.setDefault(s)
	}
	delete(c.Origins, s.Name)
}

// applySwitches turns off the features that have an ignored setting.
func (c *Config) applySwitches() {
	for _, ignored := range c.Ignored {
		if ignored.switchOff != "" {
			c.reset(settings.MustLookup(ignored.switchOff))
		}
	}
}

// CheckSwitch returns an error if an ignored setting keeps the feature off that the named setting turns on.
func (c *Config) CheckSwitch(name string) error {
	for _, ignored := range c.Ignored {
		if ignored.switchOff == name {
			return fmt.Errorf("%s was unusable at the start; correct it and restart the member", ignored.Source)
		}
	}
	return nil
}

// Tolerate ignores the variables and file keys of Sluice's own settings that make check fail, and adds them to
// Ignored. It returns the error that remains, which has another cause, such as a flag. check is called with copies.
func (c *Config) Tolerate(check func(*Config) error) error {
	defer c.applySwitches()
	return c.ignoreCauses(check)
}

func (c *Config) ignoreCauses(check func(*Config) error) error {
	try := func(c *Config) error {
		trial := c.clone()
		trial.applySwitches()
		return check(trial)
	}
	for {
		err := try(c)
		if err == nil {
			return nil
		}
		s, found := c.cause(err, try)
		if !found || c.Origin(s.Name) == settings.FromFlag {
			return err
		}
		c.ignore(s, c.Origin(s.Name), err)
	}
}

// cause takes away one given setting after another, and returns the one with which the error changes.
func (c *Config) cause(err error, check func(*Config) error) (settings.Spec, bool) {
	var given []settings.Spec
	for s := range settings.All() {
		if c.given(s.Name) && isOwn(s.Name) {
			given = append(given, s)
		}
	}
	// A feature's switch hides all errors of the feature, so its other settings go first. Flags go after variables.
	rank := func(s settings.Spec) (n int) {
		if s.Requires == "" {
			n += 2
		}
		if c.Origin(s.Name) == settings.FromFlag {
			n++
		}
		return n
	}
	slices.SortStableFunc(given, func(a, b settings.Spec) int { return cmp.Compare(rank(a), rank(b)) })
	rest := c.clone()
	for _, s := range given {
		rest.reset(s)
		if other := check(rest); other == nil || other.Error() != err.Error() {
			return s, true
		}
	}
	return settings.Spec{}, false
}

// ignoreInvalid ignores the variables and keys that parse but would not pass check, which reports what remains. It
// leaves the switches alone, because an old name may still set one.
func (c *Config) ignoreInvalid() {
	c.ignoreInvalidEntries()
	for _, step := range []func(*Config) error{new(Outcome).checkTable, checkReplaceDeadAfter, checkTracing} {
		_ = c.ignoreCauses(step)
	}
}
