package config

import (
	"errors"
	"flag"
	"fmt"
	"slices"
	"strings"

	"go.uber.org/zap"

	"sluice/runtime/settings"
	"sluice/server/access/redact"
)

const emptyVariable = "it is empty, so the default applies"

// environment maps the ETCD_ variables.
func environment(environ []string) map[string]string {
	env := make(map[string]string)
	for _, pair := range environ {
		if name, value, _ := strings.Cut(pair, "="); strings.HasPrefix(name, "ETCD_") {
			env[name] = value
		}
	}
	return env
}

// EnvName is the environment variable of a flag.
func EnvName(flagName string) string {
	return "ETCD_" + strings.ToUpper(strings.ReplaceAll(flagName, "-", "_"))
}

// variables maps the name of each variable to its flag. --check-config has no variable: one that was left set would
// make a service exit successfully instead of starting.
func variables(fs *flag.FlagSet) map[string]string {
	flags := map[string]string{}
	fs.VisitAll(func(f *flag.Flag) { flags[EnvName(f.Name)] = f.Name })
	delete(flags, EnvName(checkConfigFlag))
	for _, l := range legacySettings { // applyLegacy reads these
		delete(flags, EnvName(l.name))
	}
	return flags
}

// fromEnvironment sets the flags that the command line left, in order of name. A variable of an etcd flag that
// the command line set ends the process, even an empty one: nobody should have to guess which one wins.
func (o *Outcome) fromEnvironment(environ []string, fs *flag.FlagSet, c *Config) error {
	env, flags := environment(environ), variables(fs)
	if value, ok := env["ETCD_VERSION"]; ok {
		o.note(zap.WarnLevel, "cannot set special environment variable",
			zap.String("key", "ETCD_VERSION"), zap.String("value", value))
		delete(env, "ETCD_VERSION")
	}
	given := map[string]bool{}
	fs.Visit(func(f *flag.Flag) { given[f.Name] = true })
	var err error
	fs.VisitAll(func(f *flag.Flag) {
		if name := EnvName(f.Name); !given[f.Name] && env[name] != "" && flags[name] != "" {
			if setErr := o.setFromVariable(fs, c, f.Name, env[name]); err == nil {
				err = setErr
			}
		}
	})
	for _, pair := range environ {
		name, value, _ := strings.Cut(pair, "=")
		switch flagName, known := flags[name]; {
		case isLegacyVariable(name):
		case !known:
			o.warnUnknownVariable(name, flags)
		case name == "ETCD_VERSION":
		case given[flagName] && isOwn(flagName):
			c.Ignored = append(c.Ignored, IgnoredSetting{Source: name, Effect: "the flag applies", Err: errShadowed})
		case given[flagName]:
			o.note(zap.FatalLevel, "conflicting environment variable is shadowed by corresponding "+
				"command-line flag (either unset environment variable or disable flag))",
				zap.String("environment-variable", name))
			o.ExitCode = 1
			return nil
		case value == "":
			o.unrecognized(name, emptyVariable)
		}
	}
	// The chart cannot know its image's version. Older ones refuse the state auto, but ignore this variable.
	if env["ETCD_INITIAL_CLUSTER_STATE"] == "existing" && slices.Contains(environ, "SLUICE_PREFER_AUTO=true") {
		c.InitialClusterState = "auto"
		o.note(zap.InfoLevel, "the initial cluster state is auto", zap.String("variable-name", "SLUICE_PREFER_AUTO"))
	}
	c.Founded = slices.Contains(environ, "SLUICE_RECORDED_STATE=existing")
	c.ExactRootPassword = slices.Contains(environ, "SLUICE_EXACT_PASSWORD=true")
	return err
}

func (o *Outcome) setFromVariable(fs *flag.FlagSet, c *Config, flagName, value string) error {
	name, shown := EnvName(flagName), redact.Value(flagName, value)
	if flagName == "initial-cluster-state" && strings.TrimSpace(value) == "auto" { // Docker's env files keep spaces
		value = "auto"
	}
	err := fs.Set(flagName, value)
	if err == nil {
		o.note(zap.InfoLevel, "recognized and used environment variable",
			zap.String("variable-name", name), zap.String("variable-value", shown))
		return nil
	}
	s, inTable := settings.Lookup(flagName)
	if isOwn(flagName) {
		c.ignoreUnparsed(s, settings.FromEnvironment, fmt.Errorf("invalid value %q: %w", shown, explain(s, value, err)))
		return nil
	}
	if inTable && errors.Is(err, errParse) {
		// The error keeps etcd's text, which does not name the valid form.
		o.note(zap.WarnLevel, "environment variable has an invalid value",
			zap.String("variable-name", name), zap.String("reason", explain(s, value, err).Error()))
	}
	return fmt.Errorf("invalid value %q for %s: %w", shown, name, err)
}

// warnIgnoredVariables logs the variables that a configuration file makes void.
func (o *Outcome) warnIgnoredVariables(environ []string, fs *flag.FlagSet, path string) {
	flags := variables(fs)
	for _, pair := range environ {
		name, value, _ := strings.Cut(pair, "=")
		switch flagName, known := flags[name]; {
		case !known && !isLegacyVariable(name):
			o.warnUnknownVariable(name, flags)
		case value == "", flagName == configFileFlag && value == path:
		case flagName == configFileFlag:
			o.overridden(name, "--config-file names another file")
		default:
			o.noEffect(name, ignoredWithFile(flagName))
		}
	}
}

// warnUnknownVariable logs a variable that seems meant as a setting but is none.
func (o *Outcome) warnUnknownVariable(name string, flags map[string]string) {
	if rest, ok := strings.CutPrefix(name, "ETCD_"); ok {
		o.unrecognized(name, didYouMean("no setting has this name", nearestFlag(rest, EnvName)))
		return
	}
	right := strings.ToUpper(name)
	if rest, ok := strings.CutPrefix(right, "SLUICE_"); ok {
		right = "ETCD_" + rest
	}
	if _, ok := flags[right]; ok && right != "ETCD_VERSION" {
		o.unrecognized(name, didYouMean("variables start with ETCD_", right))
	}
}

// unrecognized logs only a variable's name, because its value may be a secret.
func (o *Outcome) unrecognized(name, reason string) {
	o.note(zap.WarnLevel, "unrecognized environment variable",
		zap.String("environment-variable", name), zap.String("reason", reason))
}
