//go:build integration || long

package cli

import (
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"sluice/runtime/settings"
	"sluice/server/config"
)

func TestValueThatFailsAtSetUpStopsOnlyItsFeature(t *testing.T) {
	const tracingOn = "--enable-distributed-tracing"
	for _, c := range []struct {
		name, value string
		others      []string // flags
	}{
		{"archive-recipient", "ops@example.com", []string{"--archive-url=archive"}},
		{"archive-endpoint", "http://127.0.0.1:1", []string{"--archive-url=archive"}},
		{"archive-credentials", "missing", []string{"--archive-url=archive"}},
		{"archive-url", "ftp://127.0.0.1/archive", nil},
		{"backup-keep", "7d", []string{"--backup-dir=archive", "--backup-interval=100ms"}},
		{"trace-trusted-ca-file", "missing", []string{tracingOn}},
		{"trace-cert-file", "missing", []string{tracingOn, "--trace-key-file=missing"}},
		{"trace-headers", "no pair", []string{tracingOn}},
		{"admin-socket", strings.Repeat("x", 200), nil},
	} {
		t.Run(c.name, func(t *testing.T) {
			dir, variable := t.TempDir(), config.EnvName(c.name)
			env := []string{variable + "=" + c.value}
			p := launch(t, dir, env, "http", c.others...)
			if entry := p.await(ignoredMessage); entry["setting"] != variable {
				t.Errorf("the warning is %v", entry)
			}
			p.await("successfully notified init daemon")
			if out, err := command(t, dir, nil, "tune", "--data-dir=data").CombinedOutput(); err != nil {
				t.Errorf("tune: %v\n%s", err, out)
			}
			p.stop(syscall.SIGTERM)
			if _, err := os.Stat(filepath.Join(dir, "archive")); err == nil {
				t.Error("the feature has written files")
			}
			if strings.Contains(strings.Join(p.raw, "\n"), "distributed tracing setup enabled") {
				t.Error("traces are exported")
			}

			out, err := command(t, dir, env, append(c.others, "--check-config")...).CombinedOutput()
			if err == nil || !strings.Contains(string(out), "error: "+variable+": ") {
				t.Errorf("--check-config: %v\n%s", err, grep(string(out), "error"))
			}
			asFlag := launch(t, dir, nil, "http", append(c.others, "--"+c.name+"="+c.value)...)
			if asFlag.status().ExitStatus() == 0 {
				t.Error("the flag is accepted")
			}
		})
	}
}

func TestMemberWithDataStartsWhateverTheVariablesOfItsOwnSettingsHold(t *testing.T) {
	for _, value := range []string{"*/30", "-1", "0", "1", "7d", "4000000000000000000"} {
		t.Run(value, func(t *testing.T) {
			var env []string
			for _, group := range settings.Table() {
				for _, s := range group.Specs {
					if group.Extension {
						env = append(env, config.EnvName(s.Name)+"="+value)
					}
				}
			}
			dir := t.TempDir()
			p := launch(t, dir, nil, "http")
			p.await("successfully notified init daemon")
			p.stop(syscall.SIGTERM)
			p = launch(t, dir, env, "http")
			p.await(ignoredMessage)
			p.await("successfully notified init daemon")
			p.stop(syscall.SIGTERM)
		})
	}
}
