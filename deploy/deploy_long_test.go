//go:build long

package deploy

import (
	"context"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"sluice/bench/process"
	"sluice/tests/testkit"
)

// mixin is what etcd's public dashboards and alerts look at.
//
// Rule: contract/operations.md section 4.6.
var mixin = []string{
	"etcd_server_has_leader", `grpc_server_started_total{grpc_type="unary"}`,
	`grpc_server_handled_total{grpc_type="unary",grpc_code="Unavailable"}`,
	`grpc_server_started_total{grpc_service="etcdserverpb.Watch",grpc_type="bidi_stream"}`,
	`grpc_server_handled_total{grpc_service="etcdserverpb.Lease",grpc_type="bidi_stream"}`,
	"etcd_mvcc_db_total_size_in_bytes", "etcd_mvcc_db_total_size_in_use_in_bytes", "etcd_server_quota_backend_bytes",
	"etcd_disk_wal_fsync_duration_seconds_bucket", "etcd_disk_backend_commit_duration_seconds_bucket",
	"process_resident_memory_bytes", "etcd_network_client_grpc_received_bytes_total",
	"etcd_network_client_grpc_sent_bytes_total", "etcd_network_peer_received_bytes_total",
	"etcd_network_peer_sent_bytes_total", "etcd_server_proposals_failed_total", "etcd_server_proposals_committed_total",
	"etcd_server_proposals_applied_total", "etcd_server_proposals_pending", "etcd_server_leader_changes_seen_total",
	"etcd_network_peer_round_trip_time_seconds_bucket", `grpc_server_handling_seconds_bucket{grpc_type="unary"}`,
}

// selector is a metric with its labels that are compared for equality.
var (
	selector = regexp.MustCompile(`\b((?:etcd|sluice|grpc_server|process)_[a-z0-9_]+)(\{[^}]*\})?`)
	equality = regexp.MustCompile(`([a-z_]+)="([^"$]*)"`)
)

// Every metric that the dashboard, the alerts and etcd's own of both look at is on a member's /metrics, with the
// labels that they choose by.
func TestMetricsExist(t *testing.T) {
	wanted := map[string][]string{"etcd's mixin": mixin}
	for _, a := range alerts(t) {
		wanted[a.Alert] = []string{a.Expr}
	}
	maps.Copy(wanted, dashboard(t))
	ctx, cancel := context.WithTimeout(t.Context(), 4*time.Minute)
	defer cancel()
	leader := loaded(ctx, t)
	var missing []string
	for {
		missing = missing[:0]
		series := scrape(ctx, t, leader)
		for of, list := range wanted {
			for _, expr := range list {
				for _, m := range selector.FindAllStringSubmatch(expr, -1) {
					if !exists(series[m[1]], m[2]) {
						missing = append(missing, fmt.Sprintf("%s: %s%s", of, m[1], m[2]))
					}
				}
			}
		}
		if len(missing) == 0 {
			return
		}
		select { // what is measured every few seconds, such as round trips, is not there at once
		case <-ctx.Done():
			slices.Sort(missing)
			t.Fatalf("not on /metrics of a loaded leader:\n%s", strings.Join(missing, "\n"))
		case <-time.After(200 * time.Millisecond):
		}
	}
}

// exists says whether a series has the labels that a selector compares for equality.
func exists(series []string, labels string) bool {
	return slices.ContainsFunc(series, func(s string) bool {
		for _, pair := range equality.FindAllString(labels, -1) {
			if !strings.Contains(s, pair) && !strings.HasPrefix(pair, "job=") { // Prometheus adds the job
				return false
			}
		}
		return true
	})
}

// loaded starts a cluster, uses it, and returns the leader.
func loaded(ctx context.Context, t *testing.T) *process.Daemon {
	t.Helper()
	c := testkit.Describe(t, testkit.Spec{Size: 3, Flags: []string{
		"--metrics=extensive", "--admission-shares=prefix=unused/:keys-max=1",
	}})
	c.SecurePeers() // for the metrics of certificates
	t.Cleanup(c.Kill)
	if err := c.Start(ctx); err != nil {
		t.Fatal(err)
	}
	leader, err := c.Leader(ctx)
	if err != nil {
		t.Fatal(err)
	}
	cli, err := leader.Connect()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = cli.Close() })
	watch := cli.Watch(ctx, "a")
	for range 20 {
		if _, err := cli.Put(ctx, "a", "b"); err != nil {
			t.Fatal(err)
		}
		if _, err := cli.Get(ctx, "a"); err != nil {
			t.Fatal(err)
		}
	}
	if r := <-watch; r.Err() != nil {
		t.Fatal(r.Err())
	}
	return leader
}

// scrape returns the series of a member by name.
func scrape(ctx context.Context, t *testing.T, d *process.Daemon) map[string][]string {
	t.Helper()
	readings, err := d.Scrape(ctx)
	if err != nil {
		t.Fatal(err)
	}
	series := map[string][]string{}
	for s := range readings {
		name, _, _ := strings.Cut(s, "{")
		series[name] = append(series[name], s)
	}
	return series
}
