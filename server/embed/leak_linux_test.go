package embed_test

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"runtime"
	"runtime/debug"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/goleak"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest"

	"sluice/server/embed"
	"sluice/tests/testkit/longtest"
	"sluice/tests/testkit/slow"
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

// trackedLogger returns a logger that counts in live until it and all loggers derived from it are garbage.
func trackedLogger(live *atomic.Int64) *zap.Logger {
	live.Add(1)
	output := &zaptest.Buffer{}
	runtime.AddCleanup(output, func(live *atomic.Int64) { live.Add(-1) }, live)
	return zap.NewNop().WithOptions(zap.ErrorOutput(output))
}

func TestStartsAndStopsLeakNothing(t *testing.T) {
	slow.Test(t)
	dir := t.TempDir()
	var live atomic.Int64
	for i := range longtest.Pick(12, 200) {
		runWithoutLeaks(t, fmt.Sprint(i), dir, func(t *testing.T) {
			cfg := embed.Config{
				DataDir: filepath.Join(dir, "data"), Logger: trackedLogger(&live), ShutdownGrace: time.Millisecond,
				Flags: []string{"--listen-metrics-urls=http://127.0.0.1:0", "--auto-compaction-retention=1h"},
			}
			if i%5 == 0 { // the other rounds are restarts
				must(t, os.RemoveAll(cfg.DataDir))
			}
			if i%2 == 1 {
				cfg.Flags = append(cfg.Flags, "--transport=grpc-go")
			}
			m, err := embed.Start(wait.Context(t), cfg)
			must(t, err)
			defer func() { must(t, m.Close()) }()
			if i%3 != 2 { // the other rounds close during startup
				exercise(t, m)
			}
		})
	}
	// The store's anonymous mappings are released by the collector, so closed members must become garbage.
	wait.Until(t, func(context.Context) error {
		runtime.GC()
		if n := live.Load(); n > 0 {
			return fmt.Errorf("%d closed members are still reachable", n)
		}
		return nil
	})
}

// exercise uses gRPC and the JSON gateway, and leaves a watch and a lease keep-alive open.
func exercise(t *testing.T, m *embed.Member) {
	ctx := wait.Context(t)
	must(t, m.WaitReady(ctx))
	c := connect(t, m.ClientURLs())
	<-c.Watch(ctx, "key", clientv3.WithCreatedNotify())
	lease, err := c.Grant(ctx, 60)
	must(t, err)
	renewals, err := c.KeepAlive(ctx, lease.ID)
	must(t, err)
	<-renewals
	put(t, m, "value")
	resp, err := http.Post(m.ClientURLs()[0]+"/v3/kv/range", "application/json", strings.NewReader(`{"key":"a2V5"}`))
	must(t, err)
	must(t, resp.Body.Close())
	if resp.StatusCode != http.StatusOK {
		t.Errorf("gateway: %s", resp.Status)
	}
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
