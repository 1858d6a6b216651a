package embed_test

import (
	"context"
	"net"
	"strings"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"sluice/internal/testkit/wait"
	"sluice/server/embed"
)

func TestWatchDeliversDuringTheGraceOfClose(t *testing.T) {
	flags := []string{"--unsafe-no-fsync"}
	c, err := embed.StartCluster(wait.Context(t),
		embed.Config{DataDir: t.TempDir(), Flags: flags, ShutdownGrace: time.Hour},
		embed.Config{DataDir: t.TempDir(), Flags: flags})
	must(t, err)
	t.Cleanup(func() { _ = c.Close() })
	must(t, c.WaitReady(wait.Context(t)))
	ctx, leave := context.WithCancel(wait.Context(t))
	defer leave()
	events := connect(t, c[0].ClientURLs()).Watch(ctx, "", clientv3.WithPrefix(), clientv3.WithCreatedNotify())
	<-events

	go func() { _ = c[0].Close() }()
	for address := strings.TrimPrefix(c[0].ClientURLs()[0], "http://"); ; time.Sleep(time.Millisecond) {
		must(t, ctx.Err())
		conn, err := net.Dial("tcp", address)
		if err != nil {
			break // the member has begun to drain
		}
		_ = conn.Close()
	}
	for _, value := range []string{"1", "2", "3"} {
		put(t, c[1], value)
		if r := <-events; len(r.Events) != 1 || string(r.Events[0].Kv.Value) != value {
			t.Fatalf("the watch got %+v, want the value %s", r, value)
		}
	}
	leave()
	must(t, c[0].Close())
}
