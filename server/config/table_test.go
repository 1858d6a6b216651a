package config

import (
	"cmp"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"sluice/runtime/settings"
)

// sample returns a valid value that is not the setting's default.
func sample(s settings.Spec) string {
	if s.Type == settings.Bool {
		return fmt.Sprint(s.Default != "true")
	}
	if s.Choices != nil {
		return s.Choices[len(s.Choices)-1]
	}
	return cmp.Or(map[settings.Unit]string{
		settings.Bytes: "3MiB", settings.Duration: "7ms", settings.Milliseconds: "3s", settings.Seconds: "1m0s",
		settings.URLList: "http://a:1,http://b:1", settings.OriginList: "http://a:1", settings.TextList: "a,b",
		settings.TextSet: "a,b", settings.HeaderList: "a=b", settings.GateList: "LeaseCheckpoint=true",
		settings.ChangeList: "batch-apply=1",
	}[s.Type], "17")
}

// fileWith returns a configuration file that sets one dotted key.
func fileWith(key, value string) string {
	var text string
	for depth, part := range strings.Split(key, ".") {
		text += "\n" + strings.Repeat("  ", depth) + part + ":"
	}
	return text + " " + value
}

func TestTableIsConsistent(t *testing.T) {
	seen, c := map[string]bool{}, Default()
	for s := range settings.All() {
		for _, id := range append(s.Keys(), "--"+s.Name, "field "+cmp.Or(s.Field, s.Name)) {
			if seen[id] {
				t.Errorf("%s is declared twice", id)
			}
			seen[id] = true
		}
		var out Outcome
		if err := out.checkSetting(c, s); err != nil || len(out.Notices) > 0 {
			t.Errorf("the default of %s is invalid: %v %v", s.Name, err, out.Notices)
		}
		if s.Tunable && s.Type.Numeric() && (s.Min == "" || s.Max == "") {
			t.Errorf("%s is tunable but unbounded", s.Name)
		}
		if s.Requires != "" && c.enabled(s.Requires) {
			t.Errorf("%s requires %s, which is on by default", s.Name, s.Requires)
		}
		if !strings.HasSuffix(s.Help, ".") {
			t.Errorf("the help of %s is not a sentence", s.Name)
		}
	}
}

func TestEverySettingIsSpelledTheSameInEverySource(t *testing.T) {
	for s := range settings.All() {
		value, want := sample(s), Default()
		if err := want.flagValue(s).Set(value); err != nil {
			t.Fatalf("%s=%s: %v", s.Name, value, err)
		}
		if got := want.Text(s.Name); got != value && s.Type != settings.HeaderList {
			t.Errorf("%s=%s reads back as %s", s.Name, value, got)
		}
		check := func(source string, c *Config, err error) {
			if err != nil || !reflect.DeepEqual(c.field(s).Interface(), want.field(s).Interface()) {
				t.Errorf("%s=%s from %s: got %v, error %v", s.Name, value, source, c.field(s), err)
			}
		}
		var out Outcome
		if !s.FileOnly {
			c := Default()
			check("a flag", c, flagSet(c, new(bool)).Parse([]string{"--" + s.Name + "=" + value}))
			c = Default()
			check("a variable", c, out.fromEnvironment([]string{EnvName(s.Name) + "=" + value}, flagSet(c, new(bool)), c))
		}
		for _, key := range s.Keys() {
			for _, text := range []string{value, "'" + value + "'"} {
				c := Default()
				_, err := out.fromFile(c, []byte(fileWith(key, text)), map[string]bool{})
				check("the file", c, err)
				if c.Origin(s.Name) != settings.FromFile {
					t.Errorf("%s has origin %s", key, c.Origin(s.Name))
				}
			}
		}
	}
}

func TestExportedDefaultsMatchTheTable(t *testing.T) {
	for name, want := range map[string]int64{
		"quota-backend-bytes": defaultQuotaBytes, "backend-batch-interval": int64(defaultBatchInterval),
		"backend-batch-limit": defaultBatchLimit, "snapshot-count": DefaultSnapshotCount,
		"snapshot-catchup-entries": DefaultCatchUpEntries, "compaction-batch-limit": defaultCompactionBatch,
		"compaction-sleep-interval": int64(defaultCompactionSleep), "snapshot-keep": int64(defaultSnapshotKeep),
		"watch-progress-notify-interval": int64(defaultProgressInterval),
		"warning-unary-request-duration": int64(DefaultWarnUnary),
	} {
		if got := Default().Number(name); got != want {
			t.Errorf("%s defaults to %d, its constant is %d", name, got, want)
		}
	}
}

// warnedSettings lists the settings that the notices name.
func warnedSettings(out Outcome) string {
	var names []string
	for _, n := range out.Notices {
		if len(n.Fields) > 0 && n.Fields[0].Key == "setting" {
			names = append(names, n.Fields[0].String)
		}
	}
	return strings.Join(names, " ")
}

func TestAcceptedValues(t *testing.T) {
	for _, c := range []struct{ args, file, want string }{
		{args: "--mailbox-persist=100000", want: "mailbox-persist=100000"},
		{args: "--mailbox-persist=0", want: "mailbox-persist=64"},
		{args: "--mailbox-persist=010", want: "mailbox-persist=8"},
		{args: "--quota-backend-bytes=0x400", want: "quota-backend-bytes=1KiB"},
		{args: "--log-format=", want: "log-format=json"},
		{args: "--enable-log-rotation --log-outputs=stderr,a.log", want: "log-outputs=a.log,stderr"},
		{file: "log-format: ''", want: "log-format=json"},
		{file: "initial-cluster-state: ''", want: "initial-cluster-state=new"},
		{file: "log-outputs: []", want: "log-outputs=default"},
		{file: "snapshot-count: ''", want: "snapshot-count=10000"},
		{file: "auth-token-ttl: 9999999999", want: "auth-token-ttl=2562047h47m16s"},
		{file: "auth-token:", want: "auth-token=simple"},
		{file: "auth-token: ''", want: "auth-token="},
		{file: "initial-cluster: ''", want: "initial-cluster="},
		{file: "initial-cluster: ''\ndiscovery-srv: a", want: "discovery-srv=a"},
		{file: "auto-compaction-retention: 1000", want: "auto-compaction-retention=1000"},
		{file: "initial-cluster-token: 007", want: "initial-cluster-token=007"},
		{file: "name: 1.10", want: "name=1.10"},
		{file: "name: no", want: "name=no"},
		{file: "name: 'null'", want: "name=null"},
		{file: "name: 2026-01-02", want: "name=2026-01-02"},
		{file: "\ufeffName: a\r\n", want: "name=a"},
		{file: "<<: {name: a}", want: "name=a"},
		{file: "pre-vote: no", want: "pre-vote=false"},
		{file: "quota-backend-bytes: 8.589934592e+09", want: "quota-backend-bytes=8GiB"},
		{file: `{"trace-slow": 50000000}`, want: "trace-slow=50ms"},
		{file: "self-signed-cert-validity: 0", want: "self-signed-cert-validity=1"},
		{file: "advertise-client-urls: [http://b:1, http://a:1]", want: "advertise-client-urls=http://a:1,http://b:1"},
	} {
		out := Parse(start{args: c.args, file: c.file}.input("sluice"))
		name, want, _ := strings.Cut(c.want, "=")
		if out.Config == nil {
			t.Errorf("%+v is rejected: %+v", c, out)
		} else if got := out.Config.Text(name); got != want || warnedSettings(out) != "" {
			t.Errorf("%+v: got %q, warnings about %q", c, got, warnedSettings(out))
		}
	}
}

func TestIneffectiveAndSuspiciousSettingsWarn(t *testing.T) {
	for _, c := range []struct{ args, file, want string }{
		{args: "--feature-gates=AllBeta=false",
			want: "FastLeaseKeepAlive NonBlockingDefrag TxnModeWriteWithSharedBuffer"},
		{args: "--feature-gates=NonBlockingDefrag=true"},
		{args: "--feature-gates=AllAlpha=true --compact-hash-check-time=1s", want: "LeaseCheckpointPersist"},
		{args: "--compact-hash-check-time=1s", want: "compact-hash-check-time"},
		{args: "--client-cert-file=a --client-key-file=b", want: "client-cert-file client-key-file"},
		{args: "--distributed-tracing-address=a:1", want: "distributed-tracing-address"},
		{args: "--discovery-user=a --discovery-srv-name=b", want: "discovery-user discovery-srv-name"},
		{args: "--peer-election-timeout=1", want: "peer-election-timeout"},
		{args: "--metrics=full", want: "metrics"},
		{args: "--mailbox-persist=1048577", want: "mailbox-persist"},
		{file: "# only a comment", want: "config-file"},
		{file: "trace-slow: 50", want: "trace-slow"},
		{file: "discovery-fallback: proxy", want: "discovery-fallback"},
		{file: "client-cert-auth: true", want: "client-cert-auth"},
		{file: "socket-options: {reuse: true}", want: "socket-options.reuse"},
		{file: "socket-options.reuse-port: true", want: `"socket-options.reuse-port"`},
	} {
		out := Parse(start{args: c.args, file: c.file}.input("sluice"))
		if got := warnedSettings(out); out.Config == nil || got != c.want {
			t.Errorf("%+v: exit code %d, warnings about %q", c, out.ExitCode, got)
		}
	}
}

func TestRejectedValuesNameTheValidForm(t *testing.T) {
	for _, c := range []struct{ args, file, want string }{
		{args: "--batch-propose=0", want: "--batch-propose must be 1 to 1048576"},
		{args: "--batch-persist-linger=51ms", want: "0s to 50ms"},
		{args: "--tune=flight-bytes=1MB", want: "1.5MiB"},
		{args: "--tune=mailbox-propose=0", want: "want 1 to 1048576"},
		{args: "--tune=admission-shares=user", want: "admission-shares"},
		{args: "--tune=election-timeout=2s", want: "set --election-timeout and restart"},
		{args: "--tune=log-level=loud", want: "want debug, info"},
		{args: "--tune=audit-level=none", want: "want one of admin, writes, all"},
		{args: "--tune=enable-distributed-tracing=perhaps", want: "want true or false"},
		{args: "--tune=auto-compaction-retention=-1h", want: "want a duration"},
		{args: "--tune=auto-compaction-retention=9999999", want: "want a duration"},
		{args: "--tune=auto-compaction-retention=1h --auto-compaction-mode=revision", want: "number of revisions"},
		{args: "--tune=distributed-tracing-address=unix:///run/a", want: "want HOST:PORT"},
		{args: "--tune=distributed-tracing-address=unix:4317", want: "kind of address"},
		{args: "--tune=distributed-tracing-address=http://u:p@a:1", want: "without a user"},
		{args: "--tune=distributed-tracing-address=a:1" + strings.Repeat("/", 512), want: "at most 512 bytes"},
		{file: "quota-backend-bytes: 8GB", want: "64KiB"},
		{file: "warning-apply-duration: 0.5", want: "100ms"},
		{file: "heartbeat-interval: 1.5ms", want: "whole number of milliseconds"},
		{file: "max-wals: -1", want: "must not be negative"},
		{file: "pre-vote: maybe", want: "true or false"},
		{file: "name: [a]", want: "single value"},
		{file: "client-transport-security: true", want: "nested keys"},
		{file: "name:\u00a0a\nmax-wals: 1", want: "line 1 has a no-break space"},
		{file: "socket-options:\n\treuse-port: true", want: "line 2 is indented with a tab"},
		{file: "ETCD_NAME=a", want: "key: value"},
	} {
		if got := ends(t, start{args: c.args, file: c.file}); got.code != 1 || !strings.Contains(got.err, c.want) {
			t.Errorf("%+v: got %+v", c, got)
		}
	}
	if out := parse(t, nil, "--flight-bytes=1MB"); !strings.Contains(out.Stderr, "1.5MiB") {
		t.Errorf("no valid form in %q", out.Stderr)
	}
}

func TestInvalidVariableNamesTheValidForm(t *testing.T) {
	out := parse(t, []string{"ETCD_QUOTA_BACKEND_BYTES=8GB"})
	if logged := fmt.Sprint(out.Notices); !strings.Contains(logged, "1.5MiB") || strings.Contains(logged, "unrecognized") {
		t.Errorf("logged %s", logged)
	}
}

func TestTuneOverridesTheFlagOfTheSameName(t *testing.T) {
	got := effective(t, nil, "--batch-apply=1", "--tune=batch-apply=2", "--flight-bytes=1024").StartupChanges()
	want := []settings.Change{{Name: "batch-apply", Value: "2"}, {Name: "flight-bytes", Value: "1KiB"}}
	if !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

// The defaults that the table must give where a flag is 0.
const (
	defaultQuotaBytes       = 2 << 30
	defaultBatchInterval    = 100 * time.Millisecond
	defaultBatchLimit       = 10_000
	defaultCompactionBatch  = 1_000
	defaultCompactionSleep  = 10 * time.Millisecond
	defaultProgressInterval = 10 * time.Minute
	defaultSnapshotKeep     = 5 * time.Minute
)
