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
