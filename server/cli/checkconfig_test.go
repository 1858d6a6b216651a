package cli

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"go.uber.org/zap"

	"sluice/runtime/settings"
	"sluice/server/daemon"
)

// checkOutput runs --check-config, and returns its output with single spaces.
func checkOutput(t *testing.T, dir string, env []string, args ...string) (code int, output string) {
	t.Helper()
	p := spawn(t, "", command(t, dir, env, append([]string{"--check-config"}, args...)...))
	return p.status().ExitStatus(), regexp.MustCompile(" +").ReplaceAllString(p.output(), " ")
}

func TestCheckConfigPrintsEffectiveValuesAndWritesNothing(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	code, output := checkOutput(t, dir, []string{"ETCD_DATA_DIR=store\r", "OTEL_SERVICE_NAME=s"},
		"--check-config=all", "--name=a", "--snapshot-count=0", "--log-outputs=a.log", "--auto-tls", "--memory-limit=64MiB",
		"--flight-bytes=1MiB", "--tune=flight-bytes=524288", "--discovery-password=x", "--enable-distributed-tracing")
	for _, want := range []string{
		"\nname flag a\n", "\ndata-dir environment \"store\\r\"\n", "\nsnapshot-count flag 10000\n",
		"\nmax-wals default 5\n", "\nflight-bytes flag 512KiB\n", "\ndiscovery-password flag ***\n",
		"\ninitial-cluster default a=http://localhost:2380\n", "\nread-budget-bytes memory-limit ",
		"\ndistributed-tracing-service-name environment s\n", "\nok: log-outputs\n",
		"warning: setting has a suspicious value: ETCD_DATA_DIR: it contains a carriage return",
	} {
		if !strings.Contains(output, want) {
			t.Errorf("the output lacks %q", want)
		}
	}
	for s := range settings.All() {
		if !strings.Contains(output, "\n"+s.Name+" ") {
			t.Errorf("the output lacks %s", s.Name)
		}
	}
	if entries, err := os.ReadDir(dir); code != 0 || err != nil || len(entries) > 0 {
		t.Errorf("exit code %d, created %v, error %v", code, entries, err)
	}
}

func TestCheckConfigLeavesOutTheDefaults(t *testing.T) {
	t.Parallel()
	code, output := checkOutput(t, t.TempDir(), nil, "--name=a")
	if code != 0 || !strings.Contains(output, "\nname flag a\n") || strings.Contains(output, "max-wals") {
		t.Errorf("exit code %d:\n%s", code, output)
	}
}

func TestCheckConfigReportsEveryBadFile(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	certificate := func(name string, issued time.Time) (cert, key string) {
		cert, key, err := daemon.SelfSignedCertificate(filepath.Join(dir, name), []string{"localhost:1"}, issued,
			24*time.Hour, zap.NewNop())
		if err != nil {
			t.Fatal(err)
		}
		return cert, key
	}
	cert, key := certificate("good", time.Now())
	oldCert, oldKey := certificate("old", time.Now().Add(-48*time.Hour))
	writeFile(t, dir, "text", "text")
	writeFile(t, dir, "config.yaml", fmt.Sprintf(`
data-dir: text/data
wal-dir: text
log-outputs: [missing/a.log]
auth-token: jwt,sign-method=RS256,pub-key=text
initial-cluster: default=http://127.0.0.1:1
client-transport-security: {cert-file: %[1]q, key-file: %[2]q, trusted-ca-file: %[1]q}
peer-transport-security:
  {cert-file: %[3]q, key-file: %[4]q, client-cert-file: %[1]q, client-key-file: %[4]q, trusted-ca-file: missing}
ClientTLSInfo: {CRLFile: text}
`, cert, key, oldCert, oldKey))
	code, output := checkOutput(t, dir, nil, "--config-file=config.yaml")
	for _, want := range []string{
		"wal-dir file text", "ok: cert-file, key-file", "ok: trusted-ca-file", "error: data-dir: .*not a directory",
		"error: wal-dir: text is not a directory", "error: log-outputs: .*missing", "error: auth-token: .*pub-key",
		"error: initial-cluster: .*initial-advertise-peer-urls", "error: peer-cert-file, peer-key-file: .*expired",
		"error: peer-client-cert-file, peer-client-key-file: .*does not match",
		"error: peer-trusted-ca-file: .*no such file", "error: client-crl-file: .*DER",
	} {
		if !regexp.MustCompile(want).MatchString(output) || code != 1 {
			t.Errorf("exit code %d; want 1 and %q", code, want)
		}
	}
	code, output = checkOutput(t, dir, nil, "--election-timeout=1")
	if code != 1 || !strings.Contains(output, "error: ") {
		t.Errorf("an invalid value gives exit code %d and %s", code, output)
	}
}

func TestCheckConfigWarnsThatAnAuditPipeNeedsAReader(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	if err := syscall.Mkfifo(filepath.Join(dir, "pipe"), 0o600); err != nil {
		t.Fatal(err)
	}
	for path, warns := range map[string]bool{"pipe": true, "file": false, "/dev/stdout": false} {
		code, output := checkOutput(t, dir, nil, "--audit-log", path)
		if code != 0 || strings.Contains(output, "warning: audit-log") != warns {
			t.Errorf("%s: exit status %d: %s", path, code, output)
		}
	}
}

func TestCheckConfigRunsBesideItsMember(t *testing.T) {
	t.Parallel()
	p := launch(t, t.TempDir(), nil, "http")
	p.await("successfully notified init daemon")
	code, output := checkOutput(t, p.dir, nil, append(p.cmd.Args[1:], "--initial-cluster=unread")...)
	if health, _ := p.get(http.DefaultClient, "GET", "/health", ""); code != 0 || health != http.StatusOK {
		t.Errorf("health %d, exit code %d: %s", health, code, output)
	}
}

// etcd 3.7 ignores the old name, so a stale value can have gone unnoticed.
func TestUnusableLogOutputUnderItsOldNameIsIgnored(t *testing.T) {
	t.Parallel()
	for _, output := range []string{"missing/etcd.log", "."} {
		dir, env := t.TempDir(), []string{"ETCD_LOG_OUTPUT=" + output}
		if code, text := checkOutput(t, dir, env); code != 0 || !strings.Contains(text, "ignored: ETCD_LOG_OUTPUT") {
			t.Errorf("%s: exit code %d:\n%s", output, code, text)
		}
		p := launch(t, dir, env, "http")
		p.await("setting of an older etcd is ignored")
		p.await("ready to serve client requests")
	}
	_, text := checkOutput(t, t.TempDir(), []string{"ETCD_LOG_OUTPUT=etcd.log"})
	if !strings.Contains(text, "\nlog-outputs environment etcd.log\n") {
		t.Errorf("a usable output does not apply:\n%s", text)
	}
}
