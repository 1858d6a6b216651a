package config

import (
	"strings"
	"testing"

	"go.uber.org/zap"

	"sluice/runtime/settings"
)

// reasons returns the warnings that give a reason, one per line.
func reasons(out Outcome) string {
	var lines []string
	for _, n := range out.Notices {
		if n.Level == zap.WarnLevel && len(n.Fields) == 2 && n.Fields[1].Key == "reason" {
			lines = append(lines, n.Fields[0].String+": "+n.Fields[1].String)
		}
	}
	return strings.Join(lines, "\n")
}

func TestDroppedSettingsWarnWithTheRightName(t *testing.T) {
	const tls = "client-transport-security"
	for _, c := range []struct{ args, env, file, name, reason string }{
		{file: "mailbox-persit: 128", name: "mailbox-persit", reason: "mean mailbox-persist?"},
		{file: "quota_backend_bytes: 1", name: "quota_backend_bytes", reason: "mean quota-backend-bytes?"},
		{file: "dataDir: a", name: "datadir", reason: "mean data-dir?"},
		{file: "experimental-max-learner: 2", name: "experimental-max-learner", reason: "mean max-learners?"},
		{file: "initial-corrupt-check: true", name: "initial-corrupt-check", reason: "InitialCorruptCheck=true?"},
		{file: "trusted-ca-file: a", name: "trusted-ca-file", reason: "is " + tls + ".trusted-ca-file"},
		{file: "allowed-cn: [a]", name: "allowed-cn", reason: "mean " + tls + ".allowed-cn?"},
		{file: tls + ": {name: a}", name: tls + ".name", reason: "mean name?"},
		{file: tls + ": {colour: a}", name: tls + ".colour", reason: "in the configuration file"},
		{file: "peer-transport-security: {certfile: a}", name: "peer-transport-security.certfile",
			reason: "mean peer-transport-security.cert-file?"},
		{file: "peer-transport-security: {peer-client-cert-auth: true}",
			name: "peer-transport-security.peer-client-cert-auth", reason: "peer-transport-security.client-cert-auth?"},
		{file: "peer-transport-securty: {auto-tls: true}", name: "peer-transport-securty.auto-tls",
			reason: "mean peer-transport-security.auto-tls?"},
		{file: "etcd: {wal-dir: a}", name: "etcd.wal-dir", reason: "mean wal-dir?"},
		{file: "name: a\nName: b", name: "name", reason: "more than once"},
		{file: tls + ": {auto-tls: true}\n" + tls + ": {}", name: tls, reason: "more than once"},
		{file: "name: a\n---\nname: b", name: "config-file", reason: "is ignored"},
		{file: "name: a", args: "--cert-file=a", name: "--cert-file", reason: "set " + tls + ".cert-file in the file"},
		{file: "name: a", env: "ETCD_WAL_DIR=a", name: "ETCD_WAL_DIR", reason: "set wal-dir in the file"},
		{file: "name: a", env: "ETCD_CONFIG_FILE=b", name: "ETCD_CONFIG_FILE", reason: "another file"},
		{file: "name: a", env: "ETCD_DATADIR=a", name: "ETCD_DATADIR", reason: "mean ETCD_DATA_DIR?"},
		{env: "ETCD_LISTEN_PEER_URL=a", name: "ETCD_LISTEN_PEER_URL", reason: "mean ETCD_LISTEN_PEER_URLS?"},
		{env: "ETCD_SERVICE_PORT=1", name: "ETCD_SERVICE_PORT", reason: "has this name"},
		{env: "ETCD_CHECK_CONFIG=true", name: "ETCD_CHECK_CONFIG", reason: "has this name"},
		{env: "etcd_name=a", name: "etcd_name", reason: "mean ETCD_NAME?"},
		{env: "SLUICE_FLIGHT_BYTES=1", name: "SLUICE_FLIGHT_BYTES", reason: "mean ETCD_FLIGHT_BYTES?"},
		{env: "ETCD_INITIAL_CLUSTER_TOKEN=a\r", name: "ETCD_INITIAL_CLUSTER_TOKEN", reason: "Windows line endings"},
		{env: "ETCD_HOST_WHITELIST=a, b", name: "ETCD_HOST_WHITELIST", reason: "with a space"},
		{env: `ETCD_NAME="a"`, name: "ETCD_NAME", reason: "part of the value"},
		{args: "--name=$(POD_NAME)", name: "name", reason: "not expanded"},
		{args: "--name --data-dir=a", name: "name", reason: "--data-dir, as its value"},
		{args: "--cipher-suites=a --cipher-suites=b", name: "cipher-suites", reason: "different values"},
		{args: "--feature-gates=PriorityRequest=1,PriorityRequest=0", name: "feature-gates: PriorityRequest",
			reason: "different values"},
		{args: "--batch-apply=2 --tune=batch-apply=3", name: "batch-apply", reason: "sets it too"},
		{args: "--discovery-token=a --discovery-endpoints=a:1 --initial-cluster-token=b", name: "initial-cluster-token",
			reason: "used instead"},
		{args: "--enable-distributed-tracing --trace-exporter=http", env: "OTEL_EXPORTER_OTLP_PROTOCOL=grpc",
			name: "OTEL_EXPORTER_OTLP_PROTOCOL", reason: "takes precedence"},
		{args: "--trusted-ca-file=a", name: "trusted-ca-file", reason: "no client URL uses TLS"},
		{args: "--peer-client-cert-auth", name: "peer-client-cert-auth", reason: "no peer URL uses TLS"},
		{args: "--initial-cluster=a=http://[::1]:1,b=http://[::01]:1", name: "initial-cluster", reason: "differently"},
	} {
		out := Parse(start{args: c.args, env: []string{c.env}, file: c.file}.input("sluice"))
		got := reasons(out)
		if out.Config == nil || out.CheckOnly || strings.Contains(got, "\n") || !strings.HasPrefix(got, c.name+": ") ||
			!strings.HasSuffix(got, c.reason) {
			t.Errorf("%+v: exit code %d, warnings %q", c, out.ExitCode, got)
		}
	}
}

func TestCorrectConfigurationGetsNoWarning(t *testing.T) {
	for _, s := range []start{
		{args: "--name=a --name=a --feature-gates=PriorityRequest=1 --feature-gates=LeaseCheckpoint=1"},
		{args: "--data-dir=/données --peer-client-cert-auth=false", env: []string{"SLUICE_PROGRAM=a", "NAME=a"}},
		{file: "---\nname: a\nwal-dir:\nclient-transport-security:\n  cert-file:\n---\n# end",
			env: []string{"ETCD_CONFIG_FILE=config.yaml"}},
	} {
		if out := Parse(s.input("sluice")); out.Config == nil || reasons(out) != "" {
			t.Errorf("%+v: exit code %d, warnings %q", s, out.ExitCode, reasons(out))
		}
	}
}

func TestEveryFileKeyIsSuggestedWhenRespelled(t *testing.T) {
	for s := range settings.All() {
		for _, key := range s.Keys() {
			if got := nearestKey(strings.ReplaceAll(key, "-", "_") + "_"); got != key {
				t.Errorf("for %s the suggestion is %q", key, got)
			}
		}
	}
}

func TestUsageErrorsSuggestACorrection(t *testing.T) {
	for arg, want := range map[string]string{
		"--data_dir=a":                          "Did you mean --data-dir?",
		"--check-confg":                         "Did you mean --check-config?",
		"--enable-lease-checkpoint":             "Did you mean --feature-gates=LeaseCheckpoint=true?",
		"--feature-gates=compacthashcheck=true": "Did you mean CompactHashCheck=true?",
		"--log-level=trace":                     "debug, info, warn, error, panic or fatal",
	} {
		if out := parse(t, nil, arg); out.ExitCode != 2 || !strings.Contains(out.Stderr, want) {
			t.Errorf("%s: exit code %d, %s", arg, out.ExitCode, out.Stderr)
		}
	}
}

func TestTopLevelSkipSANKeyAppliesWithAWarning(t *testing.T) {
	const nested = "peer-transport-security: {skip-client-san-verification: true}\n"
	for file, want := range map[string]bool{
		"peer-skip-client-san-verification: true":           true,
		nested + "peer-skip-client-san-verification: false": false,
	} {
		out := Parse(start{file: file}.input("sluice"))
		if out.Config == nil || out.Config.PeerSkipClientSANVerification != want ||
			out.Config.Origin("peer-skip-client-san-verification") != settings.FromFile {
			t.Errorf("%q: exit code %d; want the value %t from the file", file, out.ExitCode, want)
		}
		const reason = "peer-skip-client-san-verification: etcd ignores this key; " +
			"write peer-transport-security.skip-client-san-verification"
		if got := reasons(out); got != reason {
			t.Errorf("%q: warnings %q", file, got)
		}
	}
}
