//go:build integration || long

package operations

import (
	"context"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"sluice/bench/process"
	"sluice/internal/calls"
	"sluice/server/report"
	"sluice/tests/testkit"
	"sluice/tests/testkit/need"
)

// topRow and topReport are the JSON output of sluice top.
type topRow struct {
	Name             string
	Reads, Writes    float64
	Sent             float64 `json:"sent_bytes"`
	Watchers, Leases float64
}

type topReport struct {
	At                     time.Time
	Seconds                float64 `json:"window_s"`
	Users, Hosts, Prefixes struct{ Rows []topRow }
	Missing                []string
}

func topOf(t *testing.T, args ...string) (report topReport) {
	t.Helper()
	out, err := runSluice(t, append([]string{"top", "-o", "json"}, args...)...)
	check(t, err)
	check(t, json.Unmarshal([]byte(out), &report))
	return report
}

func rowNamed(rows []topRow, name string) topRow {
	for _, row := range rows {
		if row.Name == name {
			return row
		}
	}
	return topRow{}
}

func TestTopCountsEveryMembersClientsAndShowsKeysOnlyToRoot(t *testing.T) {
	t.Parallel()
	const prefix = "b\x1b[2J/"
	c, metricsURL := newCluster(t, testkit.Sluice(t), testkit.Sluice(t), need.Oracle(t).Etcd), "http://"+need.Address(t)
	first, second := c.Members[0], c.Members[1]
	first.Extra = append(first.Extra, "--listen-metrics-urls="+metricsURL, "--monitor-role=app")
	second.Extra = append(second.Extra, "--auth-recheck-watches=false")
	check(t, c.Start(t.Context()))
	enableAuth(t, first)
	granting, renewing, ctx := connect(t, "app", first), connect(t, "app", second), bounded(t)
	for i := range 5 {
		lease, err := granting.Grant(ctx, 600)
		check(t, err)
		check(t, errOf(granting.Put(ctx, fmt.Sprint(prefix, i), "v", clientv3.WithLease(lease.ID))))
		check(t, errOf(renewing.KeepAliveOnce(ctx, lease.ID)))
	}
	watching, cancel := context.WithCancel(ctx)
	defer cancel()
	for i := range 20 {
		<-[]*clientv3.Client{granting, renewing}[i%2].Watch(watching, fmt.Sprint(prefix, i), clientv3.WithCreatedNotify())
	}
	got := topOf(t, "--data-dir", first.Dir)
	for _, row := range []topRow{rowNamed(got.Users.Rows, "app"), rowNamed(got.Prefixes.Rows, `"b\x1b[2J/"`)} {
		if row.Watchers != 20 || row.Leases != 5 || row.Writes == 0 || fmt.Sprint(got.Missing) != "[m3]" {
			t.Errorf("got %+v", got)
		}
	}
	out, err := runSluice(t, "top", "--endpoint", second.Client, "--user", "root:"+password)
	if err != nil || !strings.Contains(out, `20        5       "b\x1b[2J/"`) || strings.Contains(out, "\x1b") {
		t.Errorf("%v: %s", err, out)
	}
	monitor := []string{"--endpoint", first.Client, "--user", "app:" + password}
	if got := topOf(t, monitor...); len(got.Prefixes.Rows) > 0 || len(got.Users.Rows) == 0 {
		t.Errorf("the monitor role sees %+v", got)
	}
	wantSluiceError(t, "need the root role", append([]string{"top", "--by", "prefix"}, monitor...)...)
	wantSluiceError(t, "authentication is enabled", "top", "--endpoint", first.Client)
	wantSluiceError(t, "authentication is enabled", "status", "--since", "1h", "--endpoint", first.Client)
	wantSluiceError(t, "permission denied", "top", "--endpoint", second.Client, "--user", "app:"+password)
	wantSluiceError(t, "etcd or an older Sluice", "top", "--endpoint", c.Members[2].Client)
	wantSluiceError(t, "between 1 and 128", "top", "--limit", "129")
	for _, path := range []string{"/pipeline/top", "/pipeline/incidents?since=1h"} {
		wantStatus(t, metricsURL+path, http.StatusUnauthorized)
	}
	cancel()
	eventually(t, func(context.Context) error {
		if row := rowNamed(topOf(t, "--data-dir", second.Dir).Users.Rows, "app"); row.Watchers > 0 {
			return fmt.Errorf("after the watchers' end: %+v", row)
		}
		return nil
	})
}

func wantStatus(t *testing.T, url string, want int) {
	t.Helper()
	request, err := http.NewRequestWithContext(bounded(t), http.MethodGet, url, nil)
	check(t, err)
	response, err := http.DefaultClient.Do(request)
	check(t, err)
	check(t, response.Body.Close())
	if response.StatusCode != want {
		t.Errorf("%s: %s", url, response.Status)
	}
}

// kvFrom connects from one of the loopback addresses.
func kvFrom(t *testing.T, host string, d *process.Daemon) pb.KVClient {
	t.Helper()
	dialer := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.ParseIP(host)}}
	conn, err := grpc.NewClient("passthrough:///"+strings.TrimPrefix(d.Client, "http://"),
		grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithContextDialer(func(ctx context.Context, address string) (net.Conn, error) {
			return dialer.DialContext(ctx, "tcp", address)
		}))
	check(t, err)
	t.Cleanup(func() { _ = conn.Close() })
	return pb.NewKVClient(conn)
}

func TestRuleDelaysEveryKindOfReadOfItsUserOrPrefix(t *testing.T) {
	t.Parallel()
	const rate, valueBytes = 1 << 20, 64 << 10
	d := startCluster(t, testkit.Sluice(t)).Members[0]
	enableAuth(t, d)
	app, root := connect(t, "app", d), connect(t, "root", d)
	check(t, errOf(app.Put(bounded(t), "b/k", strings.Repeat("v", valueBytes))))
	reads := []func(context.Context) error{
		func(ctx context.Context) error { return errOf(app.Get(ctx, "b/", clientv3.WithPrefix())) },
		func(ctx context.Context) error { return errOf(app.Txn(ctx).Then(clientv3.OpGet("b/k")).Commit()) },
		func(ctx context.Context) error {
			return errOf(app.Txn(ctx).Then(clientv3.OpTxn(nil, []clientv3.Op{clientv3.OpGet("b/k")}, nil)).Commit())
		},
		func(ctx context.Context) error {
			stream, err := app.GetStream(ctx, "b/k")
			if err != nil {
				return err
			}
			return errOf(clientv3.GetStreamToGetResponse(stream))
		},
	}
	for _, subject := range []string{"user=app", "prefix=b/"} {
		check(t, errOf(runSluice(t, "tune", "--data-dir", d.Dir, "--set-rule", subject+":read-bytes-per-second=1MiB")))
		var passed atomic.Int64
		var readers sync.WaitGroup
		began := time.Now()
		for i := range 12 {
			readers.Go(func() {
				for passed.Load() < 4*rate/valueBytes {
					if err := reads[i%len(reads)](bounded(t)); err != nil {
						t.Error(err)
						return
					}
					passed.Add(1)
				}
			})
		}
		check(t, errOf(root.Get(bounded(t), "k")))
		check(t, errOf(app.Put(bounded(t), "b/other", "")))
		readers.Wait()
		// How much slower than the rule a reader is depends on the machine, so only the limit is checked.
		if allowed := rate * (time.Since(began).Seconds() + 1); float64(passed.Load()*valueBytes) > allowed {
			t.Errorf("%s: %d reads passed in %v", subject, passed.Load(), time.Since(began))
		}
		check(t, errOf(runSluice(t, "tune", "--data-dir", d.Dir, "--remove-rule", subject)))
	}
	wantDelayedReadsAreNotSlow(t, d, reads)
	wantDelayedReadPassesAtAStop(t, d, app)
}

// wantDelayedReadsAreNotSlow sends each read alone, so that its connection is quiet while it waits for two seconds.
func wantDelayedReadsAreNotSlow(t *testing.T, d *process.Daemon, reads []func(context.Context) error) {
	t.Helper()
	check(t, errOf(runSluice(t, "tune", "--data-dir", d.Dir, "--set-rule", "user=app:read-bytes-per-second=32KiB")))
	for i, read := range reads {
		began := time.Now()
		check(t, read(bounded(t)))
		if waited := time.Since(began); waited < time.Second {
			t.Errorf("read %d waited for only %v", i, waited)
		}
	}
	out, _ := runSluice(t, "status", "--data-dir", d.Dir, "-o", "json") // a busy machine can cause a finding
	var c report.Cluster
	check(t, json.Unmarshal([]byte(out), &c))
	if longest := c.Calls.Record.Total(calls.Slow).Longest(); longest > 1.8 {
		t.Errorf("a call counts as slow, with %.1f s: %s", longest, c.Calls.Text)
	}
}

func wantDelayedReadPassesAtAStop(t *testing.T, d *process.Daemon, app *clientv3.Client) {
	t.Helper()
	check(t, errOf(runSluice(t, "tune", "--data-dir", d.Dir, "--set-rule", "user=app:read-bytes-per-second=1")))
	if err := errOf(app.Get(bounded(t), "z")); err == nil || !strings.Contains(err.Error(), "permission denied") {
		t.Errorf("a forbidden read: %v", err)
	}
	result := make(chan error, 1)
	go func() { result <- errOf(app.Get(bounded(t), "b/k")) }()
	patiently.Metric(t, d, `sluice_gate_waiting{gate="share-read-bytes-per-second"}`, 1)
	check(t, d.Stop())
	check(t, <-result)
}
