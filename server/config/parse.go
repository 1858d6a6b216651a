package config

import (
	"cmp"
	"errors"
	"flag"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"

	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"

	"sluice/runtime/settings"
	"sluice/server/access/redact"
	"sluice/server/config/flagdoc"
)

// Input is what Parse looks at.
type Input struct {
	Args        []string                          // the program's name first, as os.Args
	Environ     []string                          // NAME=VALUE, as os.Environ
	ReadFile    func(path string) ([]byte, error) // for --config-file
	DefaultHost func() (string, error)            // address of the interface of the default route

	// CheckLogOutputs, if not nil, returns an error if a log output cannot be opened. One that was given under its old
	// variable or key is then ignored.
	CheckLogOutputs func(*Config) error
}

// Notice is a log line of the start-up that precedes the configured logger.
type Notice struct {
	Level   zapcore.Level
	Message string
	Fields  []zap.Field
}

// Outcome is what Parse decided: either Config, or the end of the process with ExitCode. Whoever parses
// prints Stdout and Stderr, then logs Notices in order.
type Outcome struct {
	Config         *Config // nil: the process ends with ExitCode
	ExitCode       int
	Stdout, Stderr string
	Notices        []Notice
	CheckOnly      bool // --check-config: report on Config instead of starting a member
	CheckDefaults  bool // --check-config=all: that report includes the settings that have their defaults

	misplaced []voidProtection // TLS keys in the file that no setting reads
}

func (o *Outcome) note(level zapcore.Level, message string, fields ...zap.Field) {
	o.Notices = append(o.Notices, Notice{level, message, fields})
}

// Parse reads the command line, then either the configuration file alone or the environment for what the
// command line did not set, and checks the result.
//
// Rule: contract/operations.md 1.1 and 1.2.
func Parse(in Input) Outcome {
	c, version := Default(), false
	fs := flagSet(c, &version)
	addLegacyFlags(fs)
	var out Outcome
	fs.BoolFunc(checkConfigFlag, "", func(value string) (err error) {
		if out.CheckDefaults = value == "all"; out.CheckDefaults {
			value = "true"
		}
		if out.CheckOnly, err = strconv.ParseBool(value); err != nil {
			return errors.New("want true, false or all")
		}
		return nil
	})
	uses, err := parseFlags(fs, in.Args[1:])
	if err != nil {
		if errors.Is(err, flag.ErrHelp) {
			return Outcome{Stdout: flagdoc.FlagsHelp(), Stderr: flagdoc.Usage + "\n"}
		}
		return Outcome{ExitCode: 2, Stderr: err.Error() + "\n" + parseHint(err) + flagdoc.Usage + "\n"}
	}
	if version {
		return Outcome{Stdout: versionText()}
	}
	out.warnRepeatedFlags(uses)
	err = out.fill(in, fs, c)
	if out.ExitCode != 0 {
		return out
	}
	out.note(zap.InfoLevel, "Running: ", zap.Strings("args", redact.Args(in.Args)))
	if err != nil {
		out.note(zap.WarnLevel, "failed to verify flags", errorFields(c, err)...)
		if errors.Is(err, errAdvertiseUnset) {
			out.note(zap.WarnLevel, "advertise client URLs are not set", zap.Error(err))
		}
		out.ExitCode = 1
		return out
	}
	out.fromOTEL(in.Environ, c)
	out.defaultHost(in, c)
	c.standIn(in.Args[0])
	out.Config = c
	return out
}

// fill merges the sources into c and checks it.
func (o *Outcome) fill(in Input, fs *flag.FlagSet, c *Config) error {
	if fs.NArg() != 0 {
		return fmt.Errorf("%q is not a valid flag", redact.Args(in.Args)[len(in.Args)-fs.NArg()])
	}
	env := environment(in.Environ)
	c.ConfigFile = cmp.Or(c.ConfigFile, env["ETCD_CONFIG_FILE"])
	explicit := map[string]bool{}
	var legacy []legacyUse
	var beside []voidProtection
	if c.ConfigFile != "" {
		path := c.ConfigFile
		text, err := in.ReadFile(path)
		if err != nil {
			return err
		}
		beside = protectionsBesideFile(c, fs, env)
		read, write, dirs := c.RaftReadTimeout, c.RaftWriteTimeout, dirsBesideFile(c, env)
		*c = *Default()
		c.ConfigFile, c.RaftReadTimeout, c.RaftWriteTimeout, c.ignoredDirs = path, read, write, dirs
		legacy, err = o.fromFile(c, text, explicit)
		var listen *fileURLError
		if errors.As(err, &listen) {
			o.ExitCode, o.Stderr = 1, listen.Error()+"\n"
			return err
		}
		if err != nil {
			return err
		}
		o.note(zap.InfoLevel, "loaded server configuration, other configuration command line flags and "+
			"environment variables will be ignored if provided", zap.String("path", path))
		o.flagsBesideFile(fs, c)
		o.warnIgnoredVariables(in.Environ, fs, path)
	} else {
		c.note(fs, settings.FromFlag)
		legacy = legacyFlagsAndVariables(fs, env)
		if err := o.fromEnvironment(in.Environ, fs, c); err != nil || o.ExitCode != 0 {
			return err
		}
		c.note(fs, settings.FromEnvironment)
		fs.Visit(func(f *flag.Flag) { explicit[f.Name] = true })
	}
	c.firstStateErr = errors.Join(o.checkFirstState(c), o.dropProtections(c, beside))
	o.acceptLegacyValues(c)
	c.ignoreInvalid()
	if err := o.applyLegacy(c, legacy, func(c *Config) error { return in.problem(c, explicit) }); err != nil {
		return err
	}
	c.applySwitches()
	c.unbracketIPv4()
	c.explicitCluster = c.InitialCluster != settings.MustLookup("initial-cluster").Default
	o.warnSuspiciousValues(c)
	o.warnOverridden(c)
	c.deriveCluster()
	c.tuned()
	return o.check(c, explicit)
}

// deriveCluster replaces the default initial cluster with one of this member alone, if the member has a name.
func (c *Config) deriveCluster() {
	if c.Name != DefaultName && !c.explicitCluster {
		c.InitialCluster = clusterOf(cmp.Or(c.Name, DefaultName), c.AdvertisePeerURLs)
	}
}

// clusterOf is the initial cluster of one member: name=url for each of its URLs.
func clusterOf(name string, urls URLs) string {
	pairs := make([]string, 0, len(urls))
	for _, u := range urls.Strings() {
		pairs = append(pairs, name+"="+u)
	}
	return strings.Join(pairs, ",")
}

// defaultHost replaces the host of an advertised URL that still has its default text while the member
// listens on all addresses: others could not reach "localhost".
func (o *Outcome) defaultHost(in Input, c *Config) {
	all := func(listen URLs) bool { return len(listen) > 0 && listen[0].Hostname() == "0.0.0.0" }
	peer := c.AdvertisePeerURLs.String() == DefaultListenPeerURLs && all(c.ListenPeerURLs)
	client := c.AdvertiseClientURLs.String() == DefaultListenClientURLs && all(c.ListenClientURLs)
	if !peer && !client || in.DefaultHost == nil {
		return
	}
	host, err := in.DefaultHost()
	if err != nil {
		o.note(zap.InfoLevel, "failed to detect default host", zap.Error(err))
		return
	}
	replace := func(advertise, listen URLs) URLs {
		out := slices.Clone(advertise)
		out[0].Host = net.JoinHostPort(host, listen[0].Port())
		return out
	}
	if peer {
		c.AdvertisePeerURLs = replace(c.AdvertisePeerURLs, c.ListenPeerURLs)
		c.deriveCluster()
	}
	if client {
		c.AdvertiseClientURLs = replace(c.AdvertiseClientURLs, c.ListenClientURLs)
	}
	o.note(zap.InfoLevel, "detected default host for advertise", zap.String("host", host))
}

// Version is the release whose behaviour this server has, and Own is Sluice's own.
const (
	Version = "3.7.4"
	Own     = "0.11.0"
)

// GitSHA names Sluice and its version where etcd reports its commit. BuildID adds Sluice's commit.
const GitSHA = "sluice-" + Own
