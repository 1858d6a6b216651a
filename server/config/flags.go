package config

import (
	"flag"
	"fmt"
	"io"
	"reflect"

	"sluice/runtime/settings"
)

// obsoleteFlags are the flags of old etcd releases that etcd still accepts and ignores.
var obsoleteFlags = []string{
	"cluster-active-size", "cluster-remove-delay", "cluster-sync-interval", "config", "force",
	"max-result-buffer", "max-retry-attempts", "peer-heartbeat-interval", "peer-election-timeout",
	"retry-interval", "snapshot", "v", "vv", "test.coverprofile", "test.outputdir",
}

// flagSet returns the flags of the settings table, bound to c.
func flagSet(c *Config, version *bool) *flag.FlagSet {
	fs := flag.NewFlagSet("etcd", flag.ContinueOnError)
	fs.SetOutput(io.Discard)
	fs.Usage = func() {} // the default calls String on zero values, which are bound to nothing
	fs.BoolVar(version, "version", false, "")
	fs.StringVar(&c.ConfigFile, configFileFlag, "", "")
	for s := range settings.All() {
		if !s.FileOnly {
			fs.Var(c.flagValue(s), s.Name, s.Help)
		}
	}
	for _, name := range obsoleteFlags {
		fs.Var(ignoredValue{}, name, "")
	}
	return fs
}

// flagValue returns the parser that stores a setting in c. Defaults, flags, variables and the file all use it.
func (c *Config) flagValue(s settings.Spec) flag.Value {
	field := c.field(s)
	switch s.Type {
	case settings.Bool:
		return boolValue{pointer[bool](field)}
	case settings.Text:
		return textValue{pointer[string](field)}
	case settings.Enum:
		return enumValue{pointer[string](field), s.Choices, s.Name == "v2-deprecation"}
	case settings.TextList, settings.TextSet:
		return listValue{pointer[[]string](field), s.Type == settings.TextSet}
	case settings.URLList:
		return urlsValue{pointer[URLs](field)}
	case settings.OriginList:
		return originsValue{pointer[[]string](field)}
	case settings.HeaderList:
		return headersValue{pointer[map[string]string](field)}
	case settings.GateList:
		return gatesValue{pointer[FeatureGates](field)}
	case settings.ChangeList:
		return tuneValue{pointer[[]string](field)}
	}
	if !s.Type.Numeric() {
		panic(fmt.Sprintf("config: setting %s has unknown type %q", s.Name, s.Type))
	}
	return numberValue{field, s.Type}
}

func pointer[T any](field reflect.Value) *T { return field.Addr().Interface().(*T) }
