//go:build integration || long

package guest

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"sluice/tests/testkit"
)

// qemu-user keeps the host's memory ordering, so this cannot find a race that needs arm64's weaker one.
func TestArm64ClusterSurvivesTheLossOfItsLeader(t *testing.T) {
	t.Parallel()
	release, program := artifact(t, buildDir, "arm64"), filepath.Join(t.TempDir(), "sluice")
	script := fmt.Appendf(nil, "#!/bin/sh\nexec qemu-aarch64 '%s/sluice' \"$@\"\n", release)
	must(t, os.WriteFile(program, script, 0o700))
	c := testkit.StartCluster(t, testkit.Spec{
		Programs: slices.Repeat([]string{program}, 3), Flags: []string{"--election-timeout=3000"},
	})
	ctx, client := testkit.Within(t, hangTimeout), testkit.Connect(t, c)
	wait := testkit.Wait{Limit: hangTimeout, Attempt: 10 * time.Second, Pause: time.Second}
	const puts = 200
	put := func(from, to int) {
		for i := from; i < to; i++ {
			wait.Until(t, func(ctx context.Context) error {
				_, err := client.Put(ctx, fmt.Sprint("k/", i), fmt.Sprint("v", i))
				return err
			})
		}
	}
	watch := client.Watch(ctx, "k/", clientv3.WithPrefix(), clientv3.WithRev(1))

	put(0, puts/2)
	leader, err := c.Leader(ctx)
	must(t, err)
	leader.Kill()
	put(puts/2, puts)
	testkit.Start(t, leader)

	for seen := map[string]bool{}; len(seen) < puts; {
		response, open := <-watch
		if !open {
			t.Fatalf("the watch ended after %d of %d keys", len(seen), puts)
		}
		for _, event := range response.Events {
			seen[string(event.Kv.Key)] = true
		}
	}
	testkit.SameHashes(ctx, t, c.Members...)
	must(t, host(release, `
		qemu-aarch64 ./etcdctl --endpoints "$1" --dial-timeout 1m --command-timeout 1m get "k/$2" | grep -x "v$2"`,
		leader.Client, fmt.Sprint(puts-1)))
}
