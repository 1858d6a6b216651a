//go:build integration || long

package memory

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"

	"sluice/bench/process"
	"sluice/bench/programs"
	"sluice/server/report"
	"sluice/tests/testkit"
	"sluice/tests/testkit/need"
)

func TestMain(m *testing.M) {
	code := m.Run()
	programs.CleanUp()
	os.Exit(code)
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func start(t *testing.T, env []string, flags ...string) (*process.Daemon, *clientv3.Client) {
	t.Helper()
	d, err := process.New(need.Sluice(t), t.TempDir(), flags...)
	check(t, err)
	d.Env = env
	check(t, d.Start(t.Context()))
	t.Cleanup(d.Kill)
	c, err := d.Connect()
	check(t, err)
	t.Cleanup(func() { _ = c.Close() })
	return d, c
}

func TestStoreLargerThanTheLimitStaysWithinIt(t *testing.T) {
	const limit = 96 << 20
	s := shape{puts: 15_000, keys: 15_000, clients: 32, keyBytes: 24, valueBytes: 16_000}
	peaks, err := measure(t.Context(), s, need.Sluice(t), []string{fmt.Sprint("--memory-limit=", limit)})
	check(t, err)
	for _, p := range peaks {
		if p.anonymous > limit {
			t.Errorf("%s: %d MiB of anonymous memory, limit %d", p.phase, p.anonymous>>20, limit>>20)
		}
	}
}

// overResponseLimit holds 22 MB. A limit of 64 MiB allows responses of 20 MiB.
var overResponseLimit = shape{puts: 22, keys: 22, clients: 1, keyBytes: 24, valueBytes: 1_000_000}

func TestResponseThatCannotFitIsRefusedButWritesTakeEffect(t *testing.T) {
	_, c := start(t, nil, "--memory-limit=64MiB")
	ctx, all := t.Context(), clientv3.WithPrefix()
	check(t, overResponseLimit.write(ctx, c))
	refused := func(op clientv3.Op, want string) {
		t.Helper()
		if _, err := c.Do(ctx, op); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got error %v, want %q", err, want)
		}
	}
	txn := func(ops ...clientv3.Op) clientv3.Op { return clientv3.OpTxn(nil, ops, nil) }
	refused(clientv3.OpGet("/", all), "memory limit")
	refused(txn(clientv3.OpGet("/", all)), "memory limit")
	wantKeys(ctx, t, c, 20, "/", all, clientv3.WithLimit(20))
	wantKeys(ctx, t, c, 2, "/", all, clientv3.WithMinModRev(22))
	refused(txn(clientv3.OpGet("/", all), clientv3.OpPut("after", "")), "the change was made")
	wantKeys(ctx, t, c, 1, "after")
	refused(clientv3.OpDelete("/", all, clientv3.WithPrevKV()), "the change was made")
	wantKeys(ctx, t, c, 0, "/", all)
}

func wantKeys(ctx context.Context, t *testing.T, c *clientv3.Client, want int, key string, opts ...clientv3.OpOption) {
	t.Helper()
	resp, err := c.Get(ctx, key, opts...)
	check(t, err)
	if len(resp.Kvs) != want {
		t.Errorf("read %d keys, want %d", len(resp.Kvs), want)
	}
}

func TestGoMemLimitSizesTheMemberButRefusesNothing(t *testing.T) {
	d, c := start(t, []string{"GOMEMLIMIT=64MiB"}, "--mailbox-watch-bytes=2MiB", "--tune=raft-uncommitted-bytes=3MiB")
	ctx := t.Context()
	check(t, overResponseLimit.write(ctx, c))
	wantKeys(ctx, t, c, 22, "/", clientv3.WithPrefix())
	series, err := d.Scrape(ctx)
	check(t, err)
	for name, mib := range map[string]float64{
		`sluice_memory_limit_bytes`:                            64,
		`sluice_memory_budget_bytes{owner="value-cache"}`:      10,
		`sluice_memory_budget_bytes{owner="read-budget"}`:      5,
		`sluice_memory_budget_bytes{owner="watch-queue"}`:      2,
		`sluice_memory_budget_bytes{owner="raft-uncommitted"}`: 3,
	} {
		if series[name] != mib*(1<<20) {
			t.Errorf("%s is %v, want %v MiB", name, series[name], mib)
		}
	}
	if cached := series[`sluice_memory_used_bytes{owner="value-cache"}`]; cached < 9<<20 || cached > 10<<20 {
		t.Errorf("%v bytes are cached, want nearly 10 MiB", cached)
	}
	for _, line := range []string{`"limit":"64MiB","source":"GOMEMLIMIT"`, "triggering snapshot"} {
		testkit.AwaitLog(t, d, line)
	}
	page, err := d.Page(ctx, "/pipeline.json")
	check(t, err)
	defer func() { check(t, page.Close()) }()
	var cluster report.Cluster
	check(t, json.NewDecoder(page).Decode(&cluster))
	lowered := func(g report.Gate) bool { return g.Name == "read-budget-bytes" && g.Limit == "5MiB" }
	if f := cluster.Members[0].Figures; f.Memory.Limit != 64<<20 || !slices.ContainsFunc(f.Gates, lowered) {
		t.Errorf("the page shows %+v and %v", f.Memory, f.Gates)
	}
}

func TestTooSmallLimitIsRejected(t *testing.T) {
	d, err := process.New(need.Sluice(t), t.TempDir(), "--memory-limit=300")
	check(t, err)
	defer d.Kill()
	if err := d.Start(t.Context()); err == nil || !strings.Contains(err.Error(), "must be at least 64MiB") {
		t.Errorf("got %v", err)
	}
}
