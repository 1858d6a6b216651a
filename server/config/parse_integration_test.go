//go:build integration || long

package config

import (
	"bytes"
	"encoding/json"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"sluice/tests/testkit/need"
)

// TestStartsAsEtcd runs the same starts on etcd, to keep the table honest.
func TestStartsAsEtcd(t *testing.T) {
	etcd := need.Oracle(t).Etcd
	for _, s := range starts() {
		if s.own {
			continue
		}
		t.Run(s.name(), func(t *testing.T) {
			dir := t.TempDir()
			args := s.input(etcd).Args[1:]
			if s.file == "" && !strings.Contains(s.args, "listen-peer-urls") {
				args = append([]string{"--listen-peer-urls=http://127.0.0.1:0"}, args...)
			}
			if s.file == "" && !strings.Contains(strings.ToLower(s.args+strings.Join(s.env, " ")), "client") {
				const free = "http://127.0.0.1:0" // the default port may be in use
				args = append([]string{"--listen-client-urls=" + free, "--advertise-client-urls=" + free}, args...)
			}
			if s.file != "" {
				if err := os.WriteFile(filepath.Join(dir, "config.yaml"), []byte(s.file), 0o600); err != nil {
					t.Fatal(err)
				}
			}
			cmd := exec.CommandContext(t.Context(), etcd, args...)
			cmd.Dir, cmd.Env = dir, append([]string{"PATH=" + os.Getenv("PATH")}, s.env...)
			var stderr bytes.Buffer
			cmd.Stderr = &stderr
			timer := time.AfterFunc(20*time.Second, func() { _ = cmd.Process.Kill() })
			err := cmd.Run()
			timer.Stop()
			var exit *exec.ExitError
			if !errors.As(err, &exit) {
				t.Fatalf("run: %v", err)
			}
			if got, want := etcdEnding(exit.ExitCode(), stderr.String()), (ending{s.code, s.line, s.err}); got != want {
				t.Errorf("\netcd %+v\nwant %+v", got, want)
			}
		})
	}
}

func etcdEnding(code int, stderr string) ending {
	e := ending{code: code}
	for i, line := range strings.Split(stderr, "\n") {
		var entry struct {
			Level, Msg, Error string
			Variable          string `json:"environment-variable"`
		}
		if json.Unmarshal([]byte(line), &entry) != nil {
			if i == 0 || strings.HasPrefix(line, "unexpected error setting up") {
				e.line = line
			}
			continue
		}
		switch {
		case entry.Msg == "failed to verify flags", entry.Level == "fatal" && entry.Error != "":
			e.err = structField.ReplaceAllString(entry.Error, "Go struct field X")
		case entry.Level == "fatal":
			e.err = entry.Variable
		}
	}
	return e
}
