package config

import (
	"os"
	"slices"
	"strings"
	"testing"

	"sluice/runtime/settings"
)

// parseGiven parses settings that are given as name=value, as variables or as keys of a file.
func parseGiven(origin settings.Origin, pairs ...string) Outcome {
	in, file := Input{Args: []string{"sluice"}}, ""
	for _, pair := range pairs {
		name, value, _ := strings.Cut(pair, "=")
		switch origin {
		case settings.FromFlag:
			in.Args = append(in.Args, "--"+pair)
		case settings.FromEnvironment:
			in.Environ = append(in.Environ, EnvName(name)+"="+value)
		default:
			in.Args = []string{"sluice", "--config-file=f"}
			file += name + ": " + value + "\n"
		}
	}
	in.ReadFile = func(string) ([]byte, error) { return []byte(file), nil }
	return Parse(in)
}

var lenientOrigins = []settings.Origin{settings.FromEnvironment, settings.FromFile}

func TestOwnSettingsAreThoseThatEtcdLacks(t *testing.T) {
	text, err := os.ReadFile("testdata/etcd_flags.txt")
	if err != nil {
		t.Fatal(err)
	}
	etcdFlags := append(strings.Fields(string(text)), "feature-gates")
	for s := range settings.All() {
		if inEtcd := s.FileOnly || slices.Contains(etcdFlags, s.Name); inEtcd == isOwn(s.Name) {
			t.Errorf("%s: etcd has it: %v", s.Name, inEtcd)
		}
	}
}

func TestUnusableValueHasASafeEffect(t *testing.T) {
	for given, want := range map[string]string{
		"backup-dir=d backup-keep=7d":                                 "backup-dir=",
		"backup-keep=-1 backup-dir=d":                                 "backup-dir=",
		"backup-dir=d backup-interval=1ms backup-keep=2":              "backup-dir=",
		"archive-url=d archive-keep=month backup-dir=d":               "archive-url= backup-dir=d",
		"enable-distributed-tracing=true trace-tls=please":            "enable-distributed-tracing=false",
		"experimental-enable-distributed-tracing=true trace-tls=sure": "enable-distributed-tracing=false",
		"enable-distributed-tracing=true trace-cert-file=c":           "enable-distributed-tracing=false",
		"learner-first=ture":                                          "learner-first=true",
		"auth-recheck-watches=ture guard-member-add=ture":             "auth-recheck-watches=true guard-member-add=true",
		"learner-role=standy scrub-interval=-1s":                      "learner-role=replica scrub-interval=10m0s",
		"replace-dead-after=30s election-timeout=5000":                "replace-dead-after=0s",
		"mailbox-watch=-1 mailbox-apply=3 flight-bytes=0":             "mailbox-apply=3 flight-bytes=512KiB",
		"memory-limit=1 experimental-max-learners=x":                  "memory-limit=0 max-learners=1",
	} {
		for _, origin := range lenientOrigins {
			c := parseGiven(origin, strings.Fields(given)...).Config
			if c == nil || len(c.Ignored) == 0 {
				t.Fatalf("%s from %s: nothing is ignored", given, origin)
			}
			for pair := range strings.FieldsSeq(want) {
				if name, value, _ := strings.Cut(pair, "="); c.Text(name) != value {
					t.Errorf("%s from %s: %s is %q, want %q", given, origin, name, c.Text(name), value)
				}
			}
		}
	}
	for name := range safeValues {
		if !isOwn(name) {
			t.Errorf("%s is not one of Sluice's own settings", name)
		}
	}
}

func TestFlagOverridesTheVariableOfAnOwnSetting(t *testing.T) {
	c := Parse(Input{
		Args: []string{"sluice", "--backup-dir=d", "--backup-interval=2h"}, Environ: []string{"ETCD_BACKUP_INTERVAL=60"},
	}).Config
	if c == nil || c.Text("backup-dir") != "d" || c.Text("backup-interval") != "2h0m0s" || len(c.Ignored) != 1 {
		t.Errorf("got %+v", c)
	}
}

func TestUnusableVariableDoesNotExcuseOtherErrors(t *testing.T) {
	for _, in := range []Input{
		{Args: []string{"sluice", "--backup-keep=-1"}},
		{Args: []string{"sluice", "--replace-dead-after=1ms"}},
		{Args: []string{"sluice", "--trace-key-file=k"}},
		{Args: []string{"sluice"}, Environ: []string{"ETCD_SNAPSHOT_COUNT=many"}},
	} {
		in.Environ = append(in.Environ, "ETCD_BACKUP_INTERVAL=60", "ETCD_MEMORY_LIMIT=1", "ETCD_TRACE_TLS=true")
		if out := Parse(in); out.Config != nil || out.ExitCode != 1 {
			t.Errorf("%q with %q: exit code %d", in.Args, in.Environ, out.ExitCode)
		}
	}
}
