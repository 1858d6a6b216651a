//go:build integration || long

package status

import (
	"bytes"
	"context"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"sluice/bench/process"
	"sluice/tests/testkit"
	"sluice/tests/testkit/need"
	"sluice/tests/testkit/wait"
)

func startEtcd(t *testing.T, flags ...string) *process.Cluster {
	t.Helper()
	t.Parallel()
	etcd := need.Oracle(t).Etcd
	c := newCluster(t, []string{etcd, etcd, etcd}, flags...)
	must(t, c.Start(t.Context()))
	return c
}

func TestClusterOfEtcdIsReadWithoutAWrite(t *testing.T) {
	c := startEtcd(t, "--quota-backend-bytes=1000000")
	first, all := c.Members[0], []string{"status", "--endpoint", strings.Join(c.Endpoints(), ",")}
	await(t, all, 0, `Live voters: 3 of 3`, `m3 +\w+ +\w+ +healthy +3\.7\.4 +\d+ +-?\n`, `shows no load`, `\nOK: `)
	before, err := first.Status(t.Context())
	must(t, err)
	await(t, append(all, "--compare"), 0, `history agree at revision 1\. The hash is \d+ on m1, m2 and m3\.`)
	after, err := first.Status(t.Context())
	must(t, err)
	if after.RaftTerm == before.RaftTerm && after.RaftIndex > before.RaftIndex+1 { // the cluster's version may be set late
		t.Errorf("the log grew from %d to %d entries", before.RaftIndex, after.RaftIndex)
	}

	fill(t, first, 1<<40)
	if out := await(t, all, 1, `NOSPACE is raised for m\d`, `etcdctl compact`); strings.Contains(out, "sluice usage") {
		t.Errorf("etcd cannot serve a printed command:\n%s", out)
	}
	c.Members[2].Kill()
	await(t, statusOf(first), 1, `m3 does not respond: `+c.Members[2].Client, `One more failure`)
	await(t, append(statusOf(first), "--compare"), 1, `m3 was not compared`, `on m1 and m2\.`)
	c.Members[1].Kill()
	await(t, all, 1, `There is no leader`, `1 of 3, are not a quorum`)
}

func TestStatusOfEtcdNeedsRootAndNoGateway(t *testing.T) {
	c := startEtcd(t, "--bcrypt-cost=4", "--enable-grpc-gateway=false")
	first := c.Members[0]
	for _, args := range []string{"user add root:secret", "user add alice:secret", "auth enable"} {
		_, err := testkit.Etcdctl(t.Context(), first, strings.Fields(args)...)
		must(t, err)
	}
	all := []string{"status", "--compare", "--endpoint", strings.Join(c.Endpoints(), ",")}
	await(t, append(all, "--user", "root:secret"), 0, `on m1, m2 and m3\.`)
	await(t, append(all, "--user", "root:wrong"), 1, `authentication failed`)
	await(t, append(all, "--user", "alice:secret"), 1, `needs a user with the root role`)
	await(t, all, 1, `needs a user with the root role`)
}

func TestAdvertisedURLOfAnotherMemberIsNotTakenForIt(t *testing.T) {
	t.Parallel()
	etcd := need.Oracle(t).Etcd
	c := newCluster(t, []string{etcd, etcd, etcd})
	first, third := c.Members[0], c.Members[2]
	third.Extra = append(third.Extra, "--advertise-client-urls="+first.Client)
	must(t, c.Start(t.Context()))
	await(t, append(statusOf(first), "--compare"), 1, `m3 was not compared.*another server responds there`)
	await(t, []string{"status", "--compare", "--endpoint", first.Client + "," + third.Client}, 0, `on m1, m2 and m3\.`)
}

// startLearner adds a learner that runs program.
func startLearner(t *testing.T, c *process.Cluster, program string) *process.Daemon {
	t.Helper()
	client, d := testkit.Connect(t, c.Members[0]), testkit.Member(t, program)
	d.Name = "learner"
	wait.Until(t, func(ctx context.Context) error {
		_, err := client.MemberAddAsLearner(ctx, []string{d.Peer})
		return err
	})
	peers := d.Name + "=" + d.Peer
	for _, m := range c.Members {
		peers += "," + m.Name + "=" + m.Peer
	}
	d.Extra = append(d.Extra, "--initial-cluster-state=existing", "--initial-cluster="+peers)
	t.Cleanup(d.Kill)
	must(t, d.Spawn())
	return d
}

// changeValue alters a stored value behind the back of a member.
func changeValue(t *testing.T, d *process.Daemon) {
	t.Helper()
	must(t, d.Stop())
	path := filepath.Join(d.Dir, "member", "snap", "db")
	db, err := os.ReadFile(path)
	must(t, err)
	must(t, os.WriteFile(path, bytes.ReplaceAll(db, []byte("the original"), []byte("the imposter")), 0o600))
	must(t, d.Spawn())
}

func TestComparisonFindsAChangedValueOnAVoterAndOnALearner(t *testing.T) {
	c := startEtcd(t)
	first := c.Members[0]
	_, err := testkit.Connect(t, first).Put(t.Context(), "k", "the original")
	must(t, err)
	learner, compare := startLearner(t, c, need.Oracle(t).Etcd), append(statusOf(first), "--compare")
	await(t, compare, 0, `history agree`, `values agree at revision 2\. The hash is \d+ on learner and m1\.`)
	changeValue(t, learner)
	await(t, compare, 1, `history agree`, `PROBLEM: The members' keys and values differ at revision 2`)
	changeValue(t, c.Members[1])
	await(t, compare, 1, `keys and history differ at revision 2`, `\d+ on m1 and m3`, `\d+ on m2`)
}

func TestComparisonOfAnIdleClusterAgreesAfterACompactionAndARestart(t *testing.T) {
	c := startEtcd(t)
	first, third := c.Members[0], c.Members[2]
	client := testkit.Connect(t, first)
	for range 2 {
		put, err := client.Put(t.Context(), "k", "v")
		must(t, err)
		_, err = client.Compact(t.Context(), put.Header.Revision, clientv3.WithCompactPhysical())
		must(t, err)
	}
	for _, program := range []string{third.Program, testkit.Sluice(t)} {
		must(t, third.Stop())
		third.Program = program
		must(t, third.Start(t.Context()))
		await(t, append(statusOf(first), "--compare"), 0, `history agree at revision 3\. .* on m1, m2 and m3\.`)
	}
}

func TestComparisonOfAnEmptiedStoreAgreesDuringASlowCompaction(t *testing.T) {
	t.Parallel()
	for name, compactAt := range map[string]int64{"before the deletion": 21, "at the deletion": 22} {
		t.Run(name, func(t *testing.T) {
			etcd := need.Oracle(t).Etcd
			c := newCluster(t, []string{etcd, testkit.Sluice(t), etcd})
			c.Members[2].Extra = append(c.Members[2].Extra, "--compaction-batch-limit=1", "--compaction-sleep-interval=1h")
			must(t, c.Start(t.Context()))
			client := testkit.Connect(t, c.Members[0])
			for range 20 {
				_, err := client.Put(t.Context(), "k", "v")
				must(t, err)
			}
			_, err := client.Delete(t.Context(), "k")
			must(t, err)
			_, err = client.Compact(t.Context(), compactAt, clientv3.WithCompactPhysical())
			must(t, err)
			compare := append(statusOf(c.Members[0]), "--compare")
			await(t, compare, 0, `keys and values agree at revision 22\. .* on m1, m2 and m3\.`)

			_, err = client.Put(t.Context(), "k", "v")
			must(t, err)
			await(t, compare, 0, `keys and history agree at revision 23\. .* on m1, m2 and m3\.`)
		})
	}
}

func TestComparisonUnderWritesAndCompactionsFindsNoDifference(t *testing.T) {
	t.Parallel()
	c := newCluster(t, []string{testkit.Sluice(t), need.Oracle(t).Etcd, testkit.Sluice(t)})
	must(t, c.Start(t.Context()))
	startLearner(t, c, testkit.Sluice(t))
	client := testkit.Connect(t, c.Members[0])
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	go func() {
		for i := 0; ctx.Err() == nil; i++ {
			put, err := client.Put(ctx, fmt.Sprint("k", i%50), fmt.Sprint(i))
			if err == nil && i%200 == 0 {
				_, _ = client.Compact(ctx, put.Header.Revision, clientv3.WithCompactPhysical()) // it is only a disturbance
			}
		}
	}()
	for agreed, deadline := 0, time.Now().Add(wait.Limit); agreed < 10; {
		_, out := runStatus(t, "status", "--compare", "--data-dir", c.Members[0].Dir)
		if strings.Contains(out, "differ at revision") || time.Now().After(deadline) {
			t.Fatal(out)
		}
		if strings.Contains(out, "history agree") && strings.Contains(out, "values agree") {
			agreed++
		}
	}
}

func TestQuotaOfAnOlderEtcdIsReadFromItsMetrics(t *testing.T) {
	t.Parallel()
	c := newCluster(t, []string{need.Older(t, "3.4").Etcd}, "--quota-backend-bytes=50331648")
	must(t, c.Start(t.Context()))
	await(t, statusOf(c.Members[0]), 0, `48(\.0)? MiB`)
}

func TestEtcdMembersOfAMixedClusterKeepTheirStateAndDatabase(t *testing.T) {
	t.Parallel()
	etcd := need.Oracle(t).Etcd
	c := newCluster(t, []string{testkit.Sluice(t), etcd, etcd}, "--bcrypt-cost=4")
	first, third := c.Members[0], c.Members[2]
	hidden, err := net.Listen("tcp", "127.0.0.1:0") // it never responds
	must(t, err)
	t.Cleanup(func() { must(t, hidden.Close()) })
	third.Extra = append(third.Extra, "--advertise-client-urls=http://"+hidden.Addr().String())
	must(t, c.Start(t.Context()))
	const m2 = `(?s)m2 +\w+ +\w+ +healthy +etcd-3\.7\.4 +\d+.*\nm2 +\d+ KiB`
	await(t, statusOf(first), 0, m2, `m3 .* unknown +etcd`, `\nOK: `)
	await(t, []string{"status", "--data-dir", first.Dir}, 0, m2)
	await(t, []string{"status", "--endpoint", first.Client + "," + third.Client}, 0, m2, `m3 .* healthy +etcd`)

	for _, args := range []string{"user add root:secret", "auth enable"} {
		_, err := testkit.Etcdctl(t.Context(), first, strings.Fields(args)...)
		must(t, err)
	}
	root := []string{"status", "--user", "root:secret", "--timeout", "1m", "--endpoint"}
	start := time.Now()
	await(t, append(root, first.Client), 0, `m2 .* unknown`, `m3 .* unknown`) // they refuse the token of m1
	if took := time.Since(start); took > 30*time.Second {
		t.Errorf("a hidden client URL has delayed the status by %v", took)
	}
	await(t, []string{"status", "--data-dir", first.Dir, "--user", "root:secret"}, 0, `m2 .* unknown +etcd`)
	const logins = `grpc_server_started_total{grpc_method="Authenticate",grpc_service="etcdserverpb.Auth",` +
		`grpc_type="unary"}`
	if (testkit.Wait{Limit: wait.Limit}).Metric(t, c.Members[1], logins, 0)[logins] > 0 {
		t.Error("a URL that the user has not named has got the password")
	}
	both := append(root, first.Client+","+c.Members[1].Client)
	await(t, both, 0, m2)
	if out := await(t, both, 0, m2); strings.Contains(out, "token invalid") {
		t.Errorf("the token of etcd was sent to Sluice:\n%s", out)
	}
}
