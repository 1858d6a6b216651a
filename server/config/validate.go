package config

import (
	"fmt"
	"slices"

	"go.uber.org/zap"

	"sluice/runtime/settings"
	"sluice/server/config/flagdoc"
	"sluice/server/memory"
)

// CheckFlag reports whether the daemon has a flag of this name and whether value fits its type and bounds. It does
// not check rules that involve several settings.
func CheckFlag(name, value string) error {
	c := Default()
	f := flagSet(c, new(bool)).Lookup(name)
	if f == nil {
		return fmt.Errorf("unknown setting %q; sluice --help lists them", name)
	}
	s, inTable := settings.Lookup(name)
	if err := f.Value.Set(value); err != nil {
		return fmt.Errorf("%s=%s: %w", name, value, explain(s, value, err))
	}
	if !inTable {
		return nil
	}
	if err := new(Outcome).checkSetting(c, s); err != nil {
		return err
	}
	return checkTune(c)
}

// checkTable checks every setting against its table entry.
func (o *Outcome) checkTable(c *Config) error {
	for s := range settings.All() {
		if err := o.checkSetting(c, s); err != nil {
			return err
		}
	}
	return checkTune(c)
}

// checkTune applies the rules of a running member to --tune, so that a mistake is found before any file is written.
func checkTune(c *Config) error {
	changes := c.StartupChanges()
	if len(changes) == 0 {
		return nil
	}
	registry := settings.New(settings.Config{})
	for s := range settings.All() {
		switch {
		case s.Tunable && s.Type.Numeric():
			registry.Add(settings.Bind(s.Name, func() int64 { return c.Number(s.Name) }, func(int64) {}))
		case s.Tunable && s.Type == settings.Bool:
			registry.Add(settings.BindBool(s.Name, func() bool { return false }, func(bool) (func(), error) { return nil, nil }))
		case s.Tunable:
			registry.Add(settings.BindText(s.Name, func() string { return c.Text(s.Name) },
				func(text string) (func(), error) { return nil, c.CheckTunable(s.Name, text) }))
		}
	}
	if err := registry.Check(changes); err != nil {
		return fmt.Errorf("--tune: %w", err)
	}
	return nil
}

func (o *Outcome) checkSetting(c *Config, s settings.Spec) error {
	if s.Name == memory.Setting {
		if n := c.Number(s.Name); n > 0 && n < memory.LimitMin {
			return fmt.Errorf("--%s must be at least %s, 0 to detect it, or negative for none (set to %s)",
				s.Name, s.Type.Format(memory.LimitMin), s.Type.Format(n))
		}
	}
	if s.Type.Numeric() {
		return o.checkBounds(s, c.Number(s.Name))
	}
	text := c.Text(s.Name)
	if s.Choices == nil || s.NoEffect != "" || slices.Contains(s.Choices, text) {
		return nil
	}
	if s.Startup != settings.AnyValue {
		return fmt.Errorf("--%s must be %s (set to %q)", s.Name, flagdoc.ValidValues(s), text)
	}
	if text != "" {
		o.noEffect(s.Name, fmt.Sprintf("%q is not %s; using %s", text, flagdoc.ValidValues(s), s.Default))
	}
	c.setDefault(s)
	return nil
}

func (o *Outcome) checkBounds(s settings.Spec, n int64) error {
	reject := func(rule string) error {
		return fmt.Errorf("--%s must be %s (set to %s)", s.Name, rule, s.Type.Format(n))
	}
	switch low, high := s.Bounds(); {
	case low <= n && n <= high:
		return nil
	case s.Startup == settings.Strict:
		return reject(flagdoc.ValidValues(s))
	case s.Startup == settings.AnyPositive && n <= 0:
		return reject(">0")
	case s.Startup == settings.AnyNonNegative && n < 0:
		return reject(">=0")
	case n != 0: // the stages read 0 as their default
		o.note(zap.WarnLevel, "setting is outside its documented range", zap.String("setting", s.Name),
			zap.String("value", s.Type.Format(n)), zap.String("range", flagdoc.ValidValues(s)))
	}
	return nil
}

// warnIneffective logs each setting that was changed from its default to no effect.
func (o *Outcome) warnIneffective(c *Config) {
	defaults := Default()
	for s := range settings.All() {
		switch {
		case !c.given(s.Name) || c.Text(s.Name) == defaults.Text(s.Name):
		case s.Name == "log-rotation-config-json" && c.Text("audit-log") != "":
		case (s.Name == "archive-endpoint" || s.Name == "archive-credentials") && c.Text("initial-restore") != "":
		case s.NoEffect != "":
			o.noEffect(s.Name, s.NoEffect)
		case s.Requires != "" && !c.enabled(s.Requires):
			o.noEffect(s.Name, "it requires "+flagdoc.Requirement(s))
		}
	}
	for _, g := range flagdoc.Gates {
		if g.NoEffect != "" && c.FeatureGates.Enabled(g.Name) != g.Enabled {
			o.noEffect(g.Name, g.NoEffect)
		}
	}
	for _, name := range obsoleteFlags {
		if c.given(name) {
			o.noEffect(name, "the flag is obsolete")
		}
	}
}

func (o *Outcome) noEffect(name, reason string) {
	o.note(zap.WarnLevel, "setting has no effect", zap.String("setting", name), zap.String("reason", reason))
}

// enabled reports whether a boolean setting or a feature gate is on, or a text setting is not empty.
func (c *Config) enabled(name string) bool {
	s, ok := settings.Lookup(name)
	switch {
	case !ok:
		return c.FeatureGates.Enabled(name)
	case s.Type == settings.Bool:
		return c.Bool(name)
	}
	return c.Text(name) != ""
}
