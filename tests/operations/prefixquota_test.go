//go:build long

package operations

import (
	"fmt"
	"strings"
	"sync"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"sluice/bench/process"
	"sluice/tests/testkit"
)

func wantQuotaError(t *testing.T, err error, rule string) {
	t.Helper()
	if s := status.Convert(err); s.Code() != codes.ResourceExhausted ||
		!strings.Contains(s.Message(), "prefix quota exceeded") || !strings.Contains(s.Message(), rule) {
		t.Errorf("got %v, want a refusal by %s", err, rule)
	}
}

func countKeys(t *testing.T, c *clientv3.Client, prefix string) int64 {
	t.Helper()
	r, err := c.Get(bounded(t), prefix, clientv3.WithPrefix(), clientv3.WithCountOnly())
	check(t, err)
	return r.Count
}

// floodPrefix has writers on each member put new keys, one at a time, until each is refused by rule. Each also writes
// outside the prefix, which must succeed.
func floodPrefix(t *testing.T, prefix, rule string, writers int, members ...*process.Daemon) {
	t.Helper()
	ctx := bounded(t)
	var all sync.WaitGroup
	for _, d := range members {
		c := connect(t, "", d)
		for w := range writers {
			all.Go(func() {
				var err error
				for i := 0; err == nil; i++ {
					key := fmt.Sprintf("%s%s-%02d-%03d", prefix, d.Name, w, i)
					_, err = c.Put(ctx, key, strings.Repeat("v", 1000))
					if _, err := c.Put(ctx, "other/"+key, "v"); err != nil {
						t.Errorf("another prefix: %v", err)
					}
				}
				wantQuotaError(t, err, rule)
			})
		}
	}
	all.Wait()
}

func TestPrefixQuotaStopsAFloodWithinItsBound(t *testing.T) {
	const keysRule, bytesRule, writers = "prefix=k/:keys-max=100", "prefix=b/:bytes-max=64KiB", 8
	program := testkit.Sluice(t)
	c := startCluster(t, program, program, program)
	follower := c.Members[1]
	makeLeader(t, "", c, c.Members[0])
	check(t, errOf(runSluice(t, "tune", "--cluster", "--save", "--endpoint", follower.Client,
		"admission-shares="+keysRule+";"+bytesRule)))
	client, ctx := connect(t, "", follower), bounded(t)

	floodPrefix(t, "b/", bytesRule, writers, follower)
	if got := usageOf(t, "--data-dir", follower.Dir, "--prefix", "b/").Total.LiveBytes; got > 64<<10 || got < 62<<10 {
		t.Errorf("writes through one member have stored %d bytes", got)
	}
	floodPrefix(t, "k/", keysRule, writers, c.Members...)
	if got := countKeys(t, client, "k/"); got < 100 || got > 100+3*writers {
		t.Errorf("%d writers have stored %d keys", 3*writers, got)
	}

	follower.Kill()
	check(t, follower.Start(t.Context()))
	client = connect(t, "", follower)
	existing, err := client.Get(ctx, "k/", clientv3.WithFirstKey()...)
	check(t, err)
	nested := clientv3.OpTxn(nil, []clientv3.Op{clientv3.OpPut("k/new", "")}, nil)
	wantQuotaError(t, errOf(client.Txn(ctx).Then(clientv3.OpPut("other/first", ""), nested).Commit()), keysRule)
	rewritten, err := client.Put(ctx, string(existing.Kvs[0].Key), "rewritten")
	check(t, err)
	if rewritten.Header.Revision != existing.Header.Revision+1 {
		t.Error("the refused transaction took effect")
	}
	out, err := testkit.Etcdctl(ctx, follower, "put", "k/new", "v")
	if !strings.Contains(fmt.Sprint(out, err), keysRule) {
		t.Errorf("etcdctl printed %q and %v", out, err)
	}
	metrics, err := follower.Scrape(ctx)
	check(t, err)
	for name, want := range map[string]float64{
		`sluice_admission_refused_total{gate="share-keys-max"}`: 2,
		`sluice_prefix_quota_exceeded_total{rule="1"}`:          2,
		`sluice_prefix_quota_used{resource="keys",rule="1"}`:    float64(countKeys(t, client, "k/")),
		`sluice_prefix_quota_limit{resource="bytes",rule="2"}`:  64 << 10,
	} {
		if metrics[name] != want {
			t.Errorf("%s is %v, want %v", name, metrics[name], want)
		}
	}

	check(t, errOf(connect(t, "", c.Members[2]).Delete(ctx, "k/", clientv3.WithPrefix())))
	check(t, errOf(client.Put(ctx, "k/new", "")))
}

func TestEachMemberEnforcesItsOwnPrefixQuotas(t *testing.T) {
	const rule = "prefix=k/:keys-max=1"
	program := testkit.Sluice(t)
	c := newCluster(t, program, program, program)
	strict, warning, free := c.Members[0], c.Members[1], c.Members[2]
	strict.Extra = append(strict.Extra, "--admission-shares="+rule)
	warning.Extra = append(warning.Extra, "--admission-shares="+rule+",quota=warn")
	check(t, c.Start(t.Context()))
	makeLeader(t, "", c, strict) // a leader does not check what its followers forward

	client := connect(t, "", strict)
	putRevision(t, connect(t, "", free), "k/1")
	putRevision(t, connect(t, "", free), "k/2")
	awaitApplied(t, warning)
	putRevision(t, connect(t, "", warning), "k/3")
	awaitApplied(t, strict)
	wantQuotaError(t, errOf(client.Put(bounded(t), "k/4", "")), rule)
	check(t, errOf(client.Delete(bounded(t), "k/1")))
	awaitMetric(t, warning, `sluice_prefix_quota_exceeded_total{rule="1"}`, 1)
	table, err := runSluice(t, "usage", "--data-dir", warning.Dir)
	if err != nil || !strings.Contains(table, "warn  k/\n") {
		t.Errorf("sluice usage printed %v and\n%s", err, table)
	}
	testkit.AwaitLog(t, warning, `"rule":"`+rule+`","used":2,"refused":false`)

	check(t, errOf(runSluice(t, "tune", "--data-dir", strict.Dir, "admission-shares=prefix=k/:keys-max=3")))
	putRevision(t, client, "k/4")
	for _, d := range c.Members[1:] {
		if got, want := keyState(t, d), keyState(t, strict); got != want {
			t.Errorf("%s has %s, want %s", d.Name, got, want)
		}
	}
}
