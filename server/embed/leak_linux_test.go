package embed_test

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"runtime/debug"
	"strings"
	"testing"

	"go.uber.org/goleak"

	"sluice/server/embed"
	"sluice/tests/testkit/wait"
)

// descriptors returns the open descriptors with their targets.
func descriptors(t *testing.T) map[string]bool {
	entries, err := os.ReadDir("/proc/self/fd")
	must(t, err)
	open := make(map[string]bool)
	for _, e := range entries {
		if target, err := os.Readlink("/proc/self/fd/" + e.Name()); err == nil {
			open[e.Name()+" "+target] = true
		}
	}
	return open
}

// runWithoutLeaks runs a subtest and fails if it leaves a goroutine, a descriptor or a mapped file under dir. The
// collector is off meanwhile, because finalizers would close leaked descriptors.
func runWithoutLeaks(t *testing.T, name, dir string, test func(*testing.T)) {
	t.Helper()
	defer runtime.GC()
	defer debug.SetGCPercent(debug.SetGCPercent(-1))
	goroutines, before := goleak.IgnoreCurrent(), descriptors(t)
	if !t.Run(name, test) {
		t.FailNow()
	}
	wait.Until(t, func(context.Context) error {
		for fd := range descriptors(t) {
			if !before[fd] {
				return fmt.Errorf("%s leaked descriptor %s", name, fd)
			}
		}
		mappings, err := os.ReadFile("/proc/self/maps")
		must(t, err)
		for line := range strings.Lines(string(mappings)) {
			if strings.Contains(line, dir) {
				return fmt.Errorf("%s leaked mapping %s", name, line)
			}
		}
		return goleak.Find(goroutines)
	})
}

// Each case fails at a different step of startup.
func TestFailedStartsLeakNothing(t *testing.T) {
	taken := unavailablePeer(t)
	for _, c := range []struct{ flag, want string }{
		{"--listen-client-http-urls=" + taken, "address already in use"},
		{"--listen-metrics-urls=http://127.0.0.1:0," + taken, "address already in use"},
		{"--advertise-client-urls=https://127.0.0.1:0", "no https listener"},
		{"--auth-token=jwt,sign-method=none", "invalid auth options"},
		{"--initial-cluster=other=" + taken, "couldn't find local name"},
		{"--tune=mailbox-persist=0", "want 1 to"},
		{"--admin-socket=" + t.TempDir(), "--admin-socket"},
	} {
		dir := t.TempDir()
		runWithoutLeaks(t, c.want, dir, func(t *testing.T) {
			_, err := embed.Start(wait.Context(t), embed.Config{
				DataDir: dir, PeerURLs: []string{"https://127.0.0.1:0"}, Flags: []string{"--peer-auto-tls", c.flag},
			})
			wantError(t, err, c.want)
		})
	}
	dir := t.TempDir()
	cfg := embed.Config{DataDir: dir}
	runWithoutLeaks(t, "partly started cluster", dir, func(t *testing.T) {
		_, err := embed.StartCluster(wait.Context(t), cfg, cfg, cfg)
		wantError(t, err, embed.ErrDataDirInUse.Error())
	})
	for _, pattern := range []string{"wal/*.wal", "snap/db"} {
		cfg := embed.Config{DataDir: t.TempDir()}
		runWithoutLeaks(t, "damaged "+pattern, cfg.DataDir, func(t *testing.T) {
			must(t, startReady(t, cfg).Close())
			files, err := filepath.Glob(filepath.Join(cfg.DataDir, "member", pattern))
			must(t, err)
			must(t, os.WriteFile(files[0], []byte(strings.Repeat("damage", 10_000)), 0o600))
			_, err = embed.Start(wait.Context(t), cfg)
			wantError(t, err, filepath.Dir(pattern))
		})
	}
}
