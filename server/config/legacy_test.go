package config

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"sluice/runtime/settings"
)

// inEverySource gives one setting as a flag, a variable and a file key.
func inEverySource(name, value string) map[settings.Origin]start {
	return map[settings.Origin]start{
		settings.FromFlag:        {args: "--" + name + "=" + value},
		settings.FromEnvironment: {env: []string{EnvName(name) + "=" + value}},
		settings.FromFile:        {file: name + ": " + value},
	}
}

// failure returns the error that ended a start.
func failure(out Outcome) string {
	for _, n := range out.Notices {
		if n.Message == "failed to verify flags" {
			return fmt.Sprint(n.Fields[0].Interface)
		}
	}
	return out.Stderr
}

// testdata/etcd_flags.txt has the flags of etcd 3.4.23, 3.5.37 and 3.6.18, from their help and sources.
func TestEveryFlagOfOlderEtcdIsKnown(t *testing.T) {
	text, err := os.ReadFile("testdata/etcd_flags.txt")
	if err != nil {
		t.Fatal(err)
	}
	for name := range strings.FieldsSeq(string(text)) {
		if out := parse(t, nil, "--"+name+"=0"); strings.Contains(out.Stderr, "not defined") {
			t.Errorf("--%s is unknown", name)
		}
	}
}

func TestOldAndNewSettingsTogether(t *testing.T) {
	const (
		check    = "experimental-initial-corrupt-check"
		limit    = "compaction-batch-limit"
		oldLimit = "experimental-" + limit
		persist  = "experimental-enable-lease-checkpoint-persist"
		gates    = "feature-gates"
		conflict = "already set to another value"
	)
	for _, c := range []struct{ args, env, file, name, want, warning, err string }{
		{args: "--" + check + " --name=a", name: gates, want: "InitialCorruptCheck=true",
			warning: "--feature-gates=InitialCorruptCheck=true"},
		{env: EnvName(check) + "=True", name: gates, want: "InitialCorruptCheck=true",
			warning: "ETCD_FEATURE_GATES=InitialCorruptCheck=true"},
		{file: check + ": yes\nfeature-gates: AllAlpha=false", name: gates,
			want: "AllAlpha=false,InitialCorruptCheck=true", warning: "feature-gates: InitialCorruptCheck=true"},
		{args: "--" + persist, env: "ETCD_EXPERIMENTAL_ENABLE_LEASE_CHECKPOINT=1", name: gates,
			want: "LeaseCheckpoint=true,LeaseCheckpointPersist=true"},
		{file: persist + ": true\nexperimental-enable-lease-checkpoint: true", name: gates,
			want: "LeaseCheckpoint=true,LeaseCheckpointPersist=true"},
		{file: "experimental-snapshot-catch-up-entries: 7", name: "snapshot-catchup-entries", want: "7"},
		{file: "experimental-corrupt-check-time: 5000000000", name: "corrupt-check-time", want: "5s"},
		{file: "log-output: [stdout]", name: "log-outputs", want: "stdout"},
		{args: "--" + oldLimit + " 7 --" + limit + "=7", name: limit, want: "7"},
		{args: "--debug=false --log-level=warn", name: "log-level", want: "warn", warning: "it is off"},
		{args: "--" + oldLimit + "=7", file: "name: a", name: limit, want: "1000", warning: "are ignored when"},
		{env: EnvName(oldLimit) + "=7", file: "name: a", name: limit, want: "1000", warning: "are ignored when"},

		{args: "--" + oldLimit + "=7 --" + limit + "=8", err: conflict},
		{args: "--" + oldLimit + "=7", env: EnvName(limit) + "=8", err: conflict},
		{args: "--" + check + " --feature-gates=InitialCorruptCheck=false", err: conflict},
		{args: "--" + check + "=maybe", err: "cannot use --" + check + ": want true or false"},
		{args: "--" + persist, err: "requires enabling feature gate LeaseCheckpoint"},
		{args: "--auto-compaction-mode= --auto-compaction-retention=1", err: "undefined auto-compaction-mode"},

		// etcd 3.7 starts with all of these.
		{args: "--" + limit + "=8", env: EnvName(oldLimit) + "=7", name: limit, want: "8", warning: conflict},
		{file: oldLimit + ": 7\n" + limit + ": 8", name: limit, want: "8", warning: conflict},
		{args: "--feature-gates=InitialCorruptCheck=0", env: EnvName(check) + "=1", name: gates,
			want: "InitialCorruptCheck=false", warning: conflict},
		{env: EnvName(persist) + "=true", name: gates, warning: "requires enabling feature gate LeaseCheckpoint"},
		{file: "experimental-compact-hash-check-time: 0\n" + oldLimit + ": 7", name: limit, want: "7", warning: ">0"},
	} {
		out := Parse(start{args: c.args, env: []string{c.env}, file: c.file}.input("sluice"))
		switch {
		case c.err != "" || out.Config == nil:
			if c.err == "" || !strings.Contains(failure(out), c.err) {
				t.Errorf("%+v: error %q", c, failure(out))
			}
		case out.Config.Text(c.name) != c.want || !strings.Contains(reasons(out), c.warning):
			t.Errorf("%+v: value %q, warnings %q", c, out.Config.Text(c.name), reasons(out))
		}
	}
}

func TestRemovedFeaturesAreRefusedOnlyAsFlagsThatTurnThemOn(t *testing.T) {
	for _, c := range []struct{ name, off, on, reason string }{
		{"enable-v2", "false", "true", "no v2 API"},
		{"experimental-enable-v2v3", "", "/v2", "no v2 API"},
		{"proxy", "off", "readonly", "no v2 proxy"},
		{"discovery", "", "https://discovery.example/a", "no v2 discovery"},
		{"proxy-failure-wait", "5000", "", "no v2 proxy"},
		{"discovery-proxy", "http://a:1", "", "no v2 discovery"},
		{"log-package-levels", "etcdmain=DEBUG", "", "one log level"},
	} {
		for origin, s := range inEverySource(c.name, c.off) {
			out, unset := Parse(s.input("sluice")), c.off == "" && origin != settings.FromFlag
			if out.Config == nil || !unset && !strings.Contains(reasons(out), c.reason) {
				t.Errorf("%s: error %q, warnings %q", s.name(), failure(out), reasons(out))
			}
		}
		if c.on == "" {
			continue
		}
		for origin, s := range inEverySource(c.name, c.on) {
			out := Parse(s.input("sluice"))
			if refused := out.Config == nil; refused != (origin == settings.FromFlag) ||
				!strings.Contains(failure(out)+reasons(out), c.reason) {
				t.Errorf("%s: error %q, warnings %q", s.name(), failure(out), reasons(out))
			}
		}
	}
	for _, arg := range []string{"--discovery-fallback=proxy", "--v2-deprecation=not-yet", "--auto-compaction-mode="} {
		if out := parse(t, nil, arg); out.Config == nil || !strings.Contains(fmt.Sprint(out.Notices), arg[2:12]) {
			t.Errorf("%s: error %q, notices %v", arg, failure(out), out.Notices)
		}
	}
}

func TestIPv4AddressesMayBeInBrackets(t *testing.T) {
	values := map[string]string{
		"initial-cluster":             "a=http://[127.0.0.1]:1,b=https://[::1]:2,c=http://[10.0.0.3]:3",
		"distributed-tracing-address": "http://[127.0.0.1]:4318",
	}
	for s := range settings.All() {
		if s.Type == settings.URLList || s.Type == settings.OriginList {
			values[s.Name] = "http://[127.0.0.1]:1,http://[::1]:2"
		}
	}
	plain := strings.NewReplacer("[127.0.0.1]", "127.0.0.1", "[10.0.0.3]", "10.0.0.3")
	for name, value := range values {
		for _, s := range inEverySource(name, value) {
			if s.file == "" {
				s.args += " " + companions[name].flag
			}
			out := Parse(s.input("sluice"))
			if out.Config == nil || out.Config.Prepare() != nil || out.Config.Text(name) != plain.Replace(value) {
				t.Errorf("%s: error %q, or the brackets stay", s.name(), failure(out))
			}
		}
	}
	out := parse(t, nil, "--discovery-token=a", "--discovery-endpoints=http://[127.0.0.1]:1")
	if out.Config == nil || out.Config.Text("discovery-endpoints") != "http://127.0.0.1:1" {
		t.Errorf("discovery endpoints: error %q, or the brackets stay", failure(out))
	}
}

func TestOldNamesHideSecretsLikeNewOnes(t *testing.T) {
	for _, name := range []string{"experimental-distributed-tracing-address", "discovery", "discovery-proxy"} {
		for _, s := range inEverySource(name, "http://u:hunter2@a:1") {
			if out := Parse(s.input("sluice")); strings.Contains(fmt.Sprint(out.Notices, failure(out)), "hunter2") {
				t.Errorf("%s: %v", s.name(), out.Notices)
			}
		}
	}
	out := parse(t, nil, "--experimental-distributed-tracing-address=http://a:1?key=hunter2")
	if strings.Contains(fmt.Sprint(out.Notices), "hunter2") {
		t.Error(out.Notices)
	}
}
