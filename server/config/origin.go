package config

import (
	"flag"
	"strings"

	"sluice/runtime/settings"
)

// note says that all flags that are set and have no origin yet come from here.
func (c *Config) note(fs *flag.FlagSet, from settings.Origin) {
	if c.Origins == nil {
		c.Origins = make(map[string]settings.Origin)
	}
	fs.Visit(func(f *flag.Flag) {
		if _, known := c.Origins[f.Name]; !known {
			c.Origins[f.Name] = from
		}
	})
}

// tuned says that settings in --tune come from where that does.
func (c *Config) tuned() {
	for _, pair := range c.Tune {
		name, _, _ := strings.Cut(pair, "=")
		c.Origins[name] = c.Origins["tune"]
	}
}

// Origin says where a setting's value at the start comes from.
func (c *Config) Origin(name string) settings.Origin {
	if from, given := c.Origins[name]; given {
		return from
	}
	return settings.FromDefault
}

// Effective returns the value that a member starts with, and its origin. Unlike Text, it includes --tune and the
// OTEL_* variables, but not a memory limit. Callers that show the value must hide secrets.
func (c *Config) Effective(name string) (string, settings.Origin) {
	s := settings.MustLookup(name)
	for _, pair := range c.Tune {
		if text, ok := strings.CutPrefix(pair, name+"="); ok {
			if n, err := s.Type.Parse(text); err == nil && s.Type.Numeric() {
				text = s.Type.Format(n)
			}
			return text, c.Origin("tune")
		}
	}
	verbatim := c.EnableTracing && s.Choices == nil && !s.Type.Numeric() // fromOTEL has translated the others
	for _, variable := range otelEquivalents[name] {
		if text := c.Trace.Environment[variable]; text != "" && verbatim && !c.given(name) {
			return text, settings.FromEnvironment
		}
	}
	return c.Text(name), c.Origin(name)
}
