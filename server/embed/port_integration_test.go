//go:build integration || long

package embed_test

import (
	"errors"
	"testing"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"sluice/server/embed"
	"sluice/tests/testkit/wait"
)

func TestInProcessClientNeedsNoCertificateButAUser(t *testing.T) {
	ctx := wait.Context(t)
	m := startReady(t, embed.Config{
		DataDir: t.TempDir(), ClientURLs: []string{"https://127.0.0.1:0"}, Flags: []string{"--auto-tls", "--bcrypt-cost=4"},
	})
	newClient := func(cfg clientv3.Config) *clientv3.Client {
		c, err := m.NewClient(cfg)
		must(t, err)
		t.Cleanup(func() { _ = c.Close() })
		return c
	}
	ok := func(_ any, err error) { t.Helper(); must(t, err) }
	c := newClient(clientv3.Config{})
	watch := c.Watch(ctx, "key", clientv3.WithRev(1))
	ok(c.Put(ctx, "key", "value"))
	if got := <-watch; len(got.Events) != 1 || string(got.Events[0].Kv.Value) != "value" {
		t.Errorf("the watch delivered %+v", got)
	}
	ok(c.Status(ctx, m.ClientURLs()[0]))

	ok(c.UserAdd(ctx, "root", "secret"))
	ok(c.UserGrantRole(ctx, "root", "root"))
	ok(c.AuthEnable(ctx))
	if _, err := c.Get(ctx, "key"); !errors.Is(err, rpctypes.ErrUserEmpty) {
		t.Errorf("get without a user: %v", err)
	}
	ok(newClient(clientv3.Config{Username: "root", Password: "secret"}).Get(ctx, "key"))

	_, err := m.NewClient(clientv3.Config{Endpoints: m.ClientURLs()})
	wantError(t, err, "takes no Endpoints")
	must(t, m.Close()) // with the watch still open
	if _, err := m.NewClient(clientv3.Config{}); !errors.Is(err, embed.ErrClosed) {
		t.Errorf("NewClient after Close: %v", err)
	}
}
