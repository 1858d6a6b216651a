//go:build integration || long

package embed_test

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest"

	"sluice/server/embed"
	"sluice/tests/testkit/longtest"
	"sluice/tests/testkit/wait"
)

// trackedLogger returns a logger that counts in live until it and all loggers derived from it are garbage.
func trackedLogger(live *atomic.Int64) *zap.Logger {
	live.Add(1)
	output := &zaptest.Buffer{}
	runtime.AddCleanup(output, func(live *atomic.Int64) { live.Add(-1) }, live)
	return zap.NewNop().WithOptions(zap.ErrorOutput(output))
}

func TestStartsAndStopsLeakNothing(t *testing.T) {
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
