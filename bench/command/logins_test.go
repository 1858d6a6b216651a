//go:build long

package command_test

import (
	"context"
	"flag"
	"math/rand/v2"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"golang.org/x/sync/errgroup"

	"sluice/bench/process"
	"sluice/tests/testkit/need"
)

var logins = flag.Int("logins", 8, "number of clients that log in at once; -v prints how long they take")

// Each client gives an attempt 2 s, and tries again after up to a second.
func TestSimultaneousLoginsAllSucceed(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()
	d, err := process.New(need.Sluice(t), t.TempDir())
	must(t, err)
	defer d.Kill()
	must(t, d.Start(ctx))
	connect := func() pb.AuthClient {
		client, err := d.Connect()
		must(t, err)
		t.Cleanup(func() { _ = client.Close() })
		return pb.NewAuthClient(client.ActiveConnection())
	}
	admin := connect()
	_, err = admin.UserAdd(ctx, &pb.AuthUserAddRequest{Name: "root", Password: "secret"})
	must(t, err)
	_, err = admin.UserGrantRole(ctx, &pb.AuthUserGrantRoleRequest{User: "root", Role: "root"})
	must(t, err)
	_, err = admin.AuthEnable(ctx, &pb.AuthEnableRequest{})
	must(t, err)

	var clients errgroup.Group
	began := time.Now()
	for range *logins {
		auth := connect()
		clients.Go(func() error {
			for ; ; time.Sleep(rand.N(time.Second)) {
				attempt, cancel := context.WithTimeout(ctx, 2*time.Second)
				_, err := auth.Authenticate(attempt, &pb.AuthenticateRequest{Name: "root", Password: "secret"})
				cancel()
				if err == nil || ctx.Err() != nil {
					return err
				}
			}
		})
	}
	must(t, clients.Wait())
	t.Logf("%d clients logged in within %.1f s", *logins, time.Since(began).Seconds())
}
