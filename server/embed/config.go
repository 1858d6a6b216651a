package embed

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"net/url"
	"slices"
	"strings"
	"time"

	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"go.uber.org/zap"

	"sluice/runtime/settings"
	"sluice/server/config"
)

const (
	defaultURL           = "http://127.0.0.1:0"
	defaultShutdownGrace = time.Second
)

// Config describes one member. Only DataDir or File is required.
type Config struct {
	// Name identifies the member in its cluster. Start defaults it to "default", StartCluster to "member-1",
	// "member-2" and so on.
	Name string
	// DataDir is the data directory. It is created if it does not exist.
	DataDir string
	// ClientURLs and PeerURLs are the URLs to listen on. Port 0 selects a free port, and the default is
	// http://127.0.0.1:0. They are also advertised, unless Flags sets advertised URLs.
	ClientURLs, PeerURLs []string
	// Flags holds any other settings in command-line form, such as "--quota-backend-bytes=1073741824".
	// --config-file, the logging flags and flags that contradict a field are errors.
	Flags []string
	// Logger receives the member's log. If nil, the log is discarded.
	Logger *zap.Logger
	// ShutdownGrace is how long Close waits for in-flight requests, but not for watches and other open-ended calls.
	// The default is one second.
	ShutdownGrace time.Duration
	// SpanExporter, if set, turns tracing on and receives the member's spans instead of a collector. It must return
	// when its context ends, and be safe for concurrent use if members share it. Close exports the remaining spans, but
	// does not shut it down.
	SpanExporter sdktrace.SpanExporter
	// File is a configuration file in the format of --config-file. It is read at every start, and has the program's
	// defaults, such as ports 2379 and 2380. Name, DataDir, ClientURLs, PeerURLs and Flags must then be empty. Its logging
	// keys are ignored, and SpanExporter needs it to enable tracing.
	File string

	initialCluster string // that StartCluster has derived
}

// loggingSettings are those that Config.Logger replaces.
var loggingSettings = []string{
	"log-level", "log-format", "log-outputs", "enable-log-rotation", "log-rotation-config-json",
}

func (c Config) clone() Config {
	c.ClientURLs, c.PeerURLs, c.Flags = slices.Clone(c.ClientURLs), slices.Clone(c.PeerURLs), slices.Clone(c.Flags)
	return c
}

func (c Config) withDefaults() Config {
	c = c.clone()
	c.Logger = cmp.Or(c.Logger, zap.NewNop())
	c.ShutdownGrace = cmp.Or(c.ShutdownGrace, defaultShutdownGrace)
	if c.File != "" {
		return c
	}
	c.Name = cmp.Or(c.Name, config.DefaultName)
	if len(c.ClientURLs) == 0 {
		c.ClientURLs = []string{defaultURL}
	}
	if len(c.PeerURLs) == 0 {
		c.PeerURLs = []string{defaultURL}
	}
	return c
}

// parse validates c with the program's flag parser and logs the parser's notices.
func (c Config) parse() (*config.Config, error) {
	switch {
	case c.DataDir == "" && c.File == "":
		return nil, errors.New("Config.DataDir is required")
	case c.ShutdownGrace < 0:
		return nil, fmt.Errorf("Config.ShutdownGrace is negative: %v", c.ShutdownGrace)
	case c.File != "":
		return c.parseFile()
	case strings.ContainsAny(c.Name, ",="):
		return nil, fmt.Errorf("Config.Name %q contains a comma or an equals sign", c.Name)
	}
	clients, err := config.ParseURLs(c.ClientURLs)
	if err != nil {
		return nil, fmt.Errorf("Config.ClientURLs: %w", err)
	}
	peers, err := config.ParseURLs(c.PeerURLs)
	if err != nil {
		return nil, fmt.Errorf("Config.PeerURLs: %w", err)
	}
	out := config.Parse(config.Input{
		Args: append([]string{
			"sluice", "--name=" + c.Name, "--data-dir=" + c.DataDir,
			"--listen-client-urls=" + clients.String(), "--advertise-client-urls=" + clients.String(),
			"--listen-peer-urls=" + peers.String(), "--initial-advertise-peer-urls=" + peers.String(),
		}, c.flags()...),
		ReadFile: func(string) ([]byte, error) {
			return nil, errors.New("--config-file is not supported in Config.Flags: set Config.File")
		},
	})
	parsed := out.Config
	if parsed == nil {
		return nil, fmt.Errorf("invalid configuration: %w", parseError(out))
	}
	if out.CheckOnly {
		return nil, errors.New("--check-config is not supported by an embedded member")
	}
	for _, f := range []struct {
		flag, field string
		conflicts   bool
	}{
		{"name", "Name", parsed.Name != c.Name},
		{"data-dir", "DataDir", parsed.DataDir != c.DataDir},
		{"listen-client-urls", "ClientURLs", !sameURLs(parsed.ListenClientURLs, clients)},
		{"listen-peer-urls", "PeerURLs", !sameURLs(parsed.ListenPeerURLs, peers)},
		{"enable-distributed-tracing", "SpanExporter", c.SpanExporter != nil && !parsed.EnableTracing},
	} {
		if f.conflicts {
			return nil, fmt.Errorf("set Config.%s instead of --%s", f.field, f.flag)
		}
	}
	for _, flag := range loggingSettings {
		if parsed.Origin(flag) != settings.FromDefault {
			return nil, fmt.Errorf("set Config.Logger instead of --%s", flag)
		}
	}
	if c.SpanExporter != nil && parsed.Origin("distributed-tracing-address") != settings.FromDefault {
		return nil, errors.New("set only one of Config.SpanExporter and --distributed-tracing-address")
	}
	c.logNotices(slices.DeleteFunc(out.Notices, overridesDefault))
	return parsed, nil
}

func (c Config) logNotices(notices []config.Notice) {
	for _, n := range notices {
		c.Logger.Log(min(n.Level, zap.ErrorLevel), n.Message, n.Fields...) // higher levels exit or panic
	}
}

// flags returns Flags, preceded by the flag that SpanExporter implies.
func (c Config) flags() []string {
	if c.SpanExporter == nil || slices.ContainsFunc(c.Flags, func(f string) bool {
		return strings.Contains(f, "enable-distributed-tracing")
	}) {
		return c.Flags
	}
	return append([]string{"--enable-distributed-tracing"}, c.Flags...)
}

// overridesDefault recognizes the warning that Config.Flags has replaced the default advertised URLs, which it may.
func overridesDefault(n config.Notice) bool {
	return n.Message == "setting is overridden" && strings.Contains(n.Fields[0].String, "advertise-")
}

// sameURLs compares sorted lists, ignoring duplicates.
func sameURLs(a, b config.URLs) bool {
	return slices.Equal(slices.Compact(a.Strings()), slices.Compact(b.Strings()))
}

// parseError extracts the cause from what the program would have logged or printed.
func parseError(out config.Outcome) error {
	if out.ExitCode == 0 {
		return errors.New("--help and --version do not start a member")
	}
	for _, n := range slices.Backward(out.Notices) {
		for _, f := range n.Fields {
			if err, ok := f.Interface.(error); ok {
				return err
			}
		}
	}
	line, rest, _ := strings.Cut(out.Stderr, "\n")
	if hint, _, _ := strings.Cut(rest, "\n"); strings.HasPrefix(hint, "--") { // the flag's valid values
		line += "; " + hint
	}
	return errors.New(strings.TrimPrefix(line, "panic: "))
}

// hasInitialCluster reports whether the flags list the initial members or say how to discover them.
func hasInitialCluster(c *config.Config) bool {
	return c.Origin("initial-cluster") != settings.FromDefault || c.DiscoverySRV != "" || len(c.Discovery.Endpoints) > 0
}

// initialCluster formats the value of --initial-cluster.
func initialCluster(peers map[string]config.URLs) string {
	var pairs []string
	for name, urls := range peers {
		for _, u := range urls.Strings() {
			pairs = append(pairs, name+"="+u)
		}
	}
	slices.Sort(pairs)
	return strings.Join(pairs, ",")
}

// applyBoundPorts replaces port 0 in the listen URLs, the advertised URLs and the member's initial cluster entry.
func applyBoundPorts(c *config.Config, clients, peers config.URLs) error {
	cluster := map[string]config.URLs{c.Name: c.AdvertisePeerURLs}
	if hasInitialCluster(c) {
		var err error
		if cluster, err = c.InitialPeers(); err != nil {
			return err
		}
	}
	for name, urls := range cluster {
		if name != c.Name && slices.ContainsFunc(urls, hasPortZero) {
			return fmt.Errorf("--initial-cluster: peer %s has port 0: give its port, or use StartCluster", name)
		}
	}
	err := cmp.Or(
		fillPorts(c.AdvertiseClientURLs, c.ListenClientURLs, clients),
		fillPorts(c.AdvertisePeerURLs, c.ListenPeerURLs, peers),
		fillPorts(cluster[c.Name], c.ListenPeerURLs, peers),
	)
	c.ListenClientURLs, c.ListenPeerURLs, c.InitialCluster = clients, peers, initialCluster(cluster)
	return err
}

// fillPorts gives each advertised URL with port 0 the bound port of the identical listen URL, or else of the first one
// with the same scheme. listen and bound are parallel.
func fillPorts(advertised, listen, bound config.URLs) error {
	for i, u := range advertised {
		if !hasPortZero(u) {
			continue
		}
		match := slices.Index(listen, u)
		if match < 0 {
			match = slices.IndexFunc(listen, func(l url.URL) bool { return l.Scheme == u.Scheme })
		}
		if match < 0 {
			return fmt.Errorf("advertised URL %s has port 0, but there is no %s listener", u.String(), u.Scheme)
		}
		advertised[i].Host = net.JoinHostPort(u.Hostname(), bound[match].Port())
	}
	return nil
}

func hasPortZero(u url.URL) bool {
	_, unix := config.Unix(u)
	return !unix && u.Port() == "0"
}
