//go:build long

package conformance

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"sluice/bench/process"
	"sluice/tests/testkit"
	"sluice/tests/testkit/need"
)

// TestDiscovery founds clusters of both kinds of members through a discovery service of either kind: one of etcd,
// and one of Sluice that checks users. Whoever comes too late is told so, and a founder starts again without it.
func TestDiscovery(t *testing.T) {
	t.Parallel()
	own := testkit.Sluice(t)
	etcd := need.Oracle(t).Etcd
	for name, programs := range map[string][]string{
		"at Sluice": {own, etcd, own, own}, // the service, and the founders
		"at etcd":   {etcd, own, etcd, etcd},
	} {
		t.Run(name, func(t *testing.T) {
			ctx := within(t, time.Minute)
			service := testkit.Member(t, programs[0])
			start(t, service)
			registry := connect(t, service)
			const token = "a token"
			if _, err := registry.Put(ctx, "/_etcd/registry/"+token+"/_config/size", "3"); err != nil {
				t.Fatal(err)
			}
			flags := []string{"--discovery-endpoints=" + service.Client, "--discovery-token=" + token}
			if programs[0] == own {
				// The dial timeout covers the login, whose password hash can take seconds on busy cores.
				flags = append(flags, "--discovery-user=root", "--discovery-password=r", "--discovery-dial-timeout=15s")
				enableAuth(ctx, t, registry)
				registry = login(t, service, "root", "r")
			}
			c := describe(t, programs[1:], false)
			for _, d := range c.Members {
				d.Founding = flags
			}
			if err := c.Start(ctx); err != nil {
				t.Fatal(err)
			}
			sameHashes(ctx, t, c)
			registrations(ctx, t, c, registry, "/_etcd/registry/"+token+"/members/")
			refusedByRegistry(t, testkit.Member(t, own), flags,
				"failed to join discovery cluster (discovery: cluster is full)")
			refusedByRegistry(t, testkit.Member(t, own), append(slices.Clone(flags), "--discovery-token=other"),
				"failed to join discovery cluster (discovery: size key not found)")

			service.Kill() // nobody needs it any more
			again := c.Members[2]
			again.Kill()
			if err := again.Start(ctx); err != nil {
				t.Fatal(err)
			}
		})
	}
}

// registrations wants one key for each member, by its id, with its name and URL: the same from both kinds.
func registrations(ctx context.Context, t *testing.T, c *process.Cluster, registry *clientv3.Client, prefix string) {
	t.Helper()
	cli, err := c.Connect()
	if err != nil {
		t.Fatal(err)
	}
	defer cli.Close()
	list, err := cli.MemberList(ctx)
	if err != nil {
		t.Fatal(err)
	}
	var want, got []string
	for _, m := range list.Members {
		want = append(want, fmt.Sprintf("%s%x %s=%s", prefix, m.ID, m.Name, m.PeerURLs[0]))
	}
	r, err := registry.Get(ctx, prefix, clientv3.WithPrefix())
	if err != nil {
		t.Fatal(err)
	}
	for _, kv := range r.Kvs {
		got = append(got, fmt.Sprintf("%s %s", kv.Key, kv.Value))
	}
	slices.Sort(want)
	slices.Sort(got)
	if !slices.Equal(got, want) || len(got) != 3 {
		t.Errorf("registered\n%s\nmembers\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
}

// refusedByRegistry wants d to end by itself with status 1 and this reason.
func refusedByRegistry(t *testing.T, d *process.Daemon, flags []string, reason string) {
	t.Helper()
	d.Name, d.Founding = "late", flags
	if err := d.Spawn(); err != nil {
		t.Fatal(err)
	}
	defer d.Kill()
	select {
	case <-d.Exited():
	case <-time.After(20 * time.Second):
		t.Fatalf("a member that is not wanted still runs\n%s", d.Log())
	}
	if d.State().ExitCode() != 1 || !strings.Contains(d.Log(), reason) ||
		!strings.Contains(d.Log(), "do not reuse discovery token; generate a new one to bootstrap a cluster") {
		t.Errorf("ended with %v, want %q\n%s", d.State(), reason, d.Log())
	}
}
