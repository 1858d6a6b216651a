package config

import (
	"errors"
	"flag"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"go.uber.org/zap"

	"sluice/runtime/settings"
	"sluice/server/access/redact"
	"sluice/server/config/flagdoc"
)

// The flags that are not settings.
const (
	configFileFlag  = "config-file"
	checkConfigFlag = "check-config"
)

// assignment is one use of a flag.
type assignment struct{ name, value string }

// recordedValue lists the uses of a flag, and keeps secrets out of its errors.
type recordedValue struct {
	flag.Value
	name string
	uses *[]assignment
}

func (v recordedValue) Set(text string) error {
	*v.uses = append(*v.uses, assignment{v.name, text})
	return withoutSecrets(v.name, text, v.Value.Set)
}

func (v recordedValue) IsBoolFlag() bool {
	b, ok := v.Value.(interface{ IsBoolFlag() bool })
	return ok && b.IsBoolFlag()
}

// withoutSecrets calls parse on a setting's value. Errors about URLs quote them, so a value with credentials is parsed
// again without those for the error.
func withoutSecrets(name, value string, parse func(string) error) error {
	err := parse(value)
	if err == nil {
		return nil
	}
	s, _ := settings.Lookup(name)
	shown := redact.Value(name, value)
	if shown == value || s.Secret { // the parsers of secret settings quote nothing
		return err
	}
	if err := parse(shown); err != nil {
		return err
	}
	return errors.New("the credentials in a URL contain characters that must be percent-encoded")
}

// parseFlags parses the command line and returns its flags in order. The error quotes no secret.
func parseFlags(fs *flag.FlagSet, args []string) ([]assignment, error) {
	var uses []assignment
	fs.VisitAll(func(f *flag.Flag) { f.Value = recordedValue{f.Value, f.Name, &uses} })
	err := fs.Parse(args)
	if err == nil || errors.Is(err, flag.ErrHelp) {
		return uses, err
	}
	text := err.Error()
	if len(uses) > 0 {
		last := uses[len(uses)-1]
		text = strings.Replace(text, strconv.Quote(last.value), strconv.Quote(redact.Value(last.name, last.value)), 1)
	}
	const badSyntax = "bad flag syntax: "
	if arg, ok := strings.CutPrefix(text, badSyntax); ok {
		text = badSyntax + redact.Args([]string{arg})[0]
	}
	return nil, errors.New(redact.Text(text))
}

// parseHint returns a line that helps to correct a flag error, whose own text is etcd's.
func parseHint(err error) string {
	suggestion := ""
	if name, ok := strings.CutPrefix(err.Error(), "flag provided but not defined: -"); ok {
		suggestion = nearestFlag(name, func(name string) string { return "--" + name })
	}
	if _, gate, ok := strings.Cut(err.Error(), "unrecognized feature gate: "); ok {
		suggestion = nearest(gate, gateCandidates(""))
	}
	if suggestion != "" {
		return "Did you mean " + suggestion + "?\n"
	}
	for s := range settings.All() {
		if strings.HasSuffix(err.Error(), " -"+s.Name+": "+errParse.Error()) {
			var value string
			_, _ = fmt.Sscanf(err.Error(), "invalid value %q", &value) // a boolean's error differs, but needs no value
			return fmt.Sprintf("--%s: %v\n", s.Name, explain(s, value, errParse))
		}
		if s.Type == settings.Enum && strings.Contains(err.Error(), " -"+s.Name+": invalid value") {
			return mustBe(s) + "\n"
		}
	}
	return ""
}

func mustBe(s settings.Spec) string { return "--" + s.Name + " must be " + flagdoc.ValidValues(s) }

// errorFields returns the log fields of an invalid configuration. etcd's texts do not list a setting's choices, so a
// hint does.
func errorFields(c *Config, err error) []zap.Field {
	for s := range settings.All() {
		if len(s.Choices) < 2 || s.Startup != settings.Strict || strings.Contains(err.Error(), flagdoc.ValidValues(s)) {
			continue
		}
		first, _, _ := strings.Cut(c.Text(s.Name), ",") // --v2-deprecation takes a list
		if first != "" && !slices.Contains(s.Choices, first) || strings.Contains(err.Error(), EnvName(s.Name)+":") {
			return []zap.Field{zap.Error(err), zap.String("hint", mustBe(s))}
		}
	}
	return []zap.Field{zap.Error(err)}
}

// warnRepeatedFlags logs the flags that were given more than once with different values. Feature gates and --tune
// accumulate, so only their repeated names count.
func (o *Outcome) warnRepeatedFlags(uses []assignment) {
	last := map[string]string{}
	use := func(name, value string) {
		if earlier, ok := last[name]; ok && earlier != value {
			o.overridden(name, "it is given more than once, with different values")
		}
		last[name] = value
	}
	for _, u := range uses {
		s, _ := settings.Lookup(u.name)
		if s.Type != settings.GateList && s.Type != settings.ChangeList {
			use(u.name, u.value)
			continue
		}
		for pair := range strings.SplitSeq(u.value, ",") {
			name, value, _ := strings.Cut(pair, "=")
			use(u.name+": "+strings.TrimSpace(name), strings.TrimSpace(value))
		}
	}
}

// flagsBesideFile logs the flags that a configuration file makes void. As in etcd, the two peer timeouts still apply.
func (o *Outcome) flagsBesideFile(fs *flag.FlagSet, c *Config) {
	fs.Visit(func(f *flag.Flag) {
		switch f.Name {
		case configFileFlag, checkConfigFlag:
		case "raft-read-timeout", "raft-write-timeout":
			c.Origins[f.Name] = settings.FromFlag
		default:
			o.noEffect("--"+f.Name, ignoredWithFile(f.Name))
		}
	})
}

func ignoredWithFile(name string) string {
	const reason = "flags and environment variables are ignored when a configuration file is given"
	if s, ok := settings.Lookup(name); ok && !s.NotInFile {
		return reason + "; set " + s.Keys()[0] + " in the file"
	}
	return reason
}
