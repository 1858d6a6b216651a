//go:build integration || long

package conformance

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"sluice/bench/process"
	"sluice/tests/testkit"
	"sluice/tests/testkit/need"
)

// metricClass says how a family of etcd's metrics must behave in Sluice.
type metricClass int

const (
	unclassified metricClass = iota
	// counted families change by the same amount after the same requests. After that they need only move.
	counted
	// settled families have the same value whenever the cluster is at rest.
	settled
	// moving families depend on timing or batching. They change in Sluice if they change in etcd.
	moving
	// level families are gauges of the implementation. They are set in Sluice if they are set in etcd.
	level
	// v2Store families count operations on a store that Sluice does not have.
	v2Store
)

// metricClasses names every family, so that a new one fails the test.
func metricClasses() map[string]metricClass {
	classes := map[string]metricClass{}
	for class, families := range map[metricClass]string{
		counted: `grpc_server_started_total grpc_server_handled_total grpc_server_handling_seconds
			grpc_server_msg_received_total grpc_server_msg_sent_total etcd_server_client_requests_total
			etcd_server_request_duration_seconds etcd_server_apply_duration_seconds etcd_server_range_duration_seconds
			etcd_network_client_grpc_received_bytes_total
			etcd_mvcc_range_total etcd_mvcc_put_total etcd_mvcc_delete_total etcd_mvcc_txn_total
			etcd_mvcc_hash_duration_seconds etcd_mvcc_hash_rev_duration_seconds etcd_disk_backend_defrag_duration_seconds
			etcd_debugging_mvcc_total_put_size_in_bytes etcd_debugging_mvcc_events_total
			etcd_debugging_mvcc_current_revision etcd_debugging_mvcc_db_compaction_keys_total
			etcd_debugging_mvcc_db_compaction_total_duration_milliseconds
			etcd_debugging_lease_granted_total etcd_debugging_lease_renewed_total etcd_debugging_lease_revoked_total
			etcd_debugging_lease_ttl_total etcd_debugging_server_lease_expired_total
			etcd_server_health_success etcd_server_health_failures etcd_server_healthchecks_total
			etcd_server_learner_promote_failures etcd_server_learner_promote_successes`,
		settled: `etcd_server_version etcd_server_go_version etcd_server_id etcd_server_feature_enabled
			etcd_cluster_version etcd_server_has_leader etcd_server_is_leader etcd_server_is_learner
			etcd_server_quota_backend_bytes
			etcd_server_healthcheck etcd_server_proposals_pending etcd_server_snapshot_apply_in_progress_total
			etcd_network_known_peers etcd_network_active_peers etcd_disk_defrag_inflight
			etcd_network_snapshot_send_inflights_total etcd_network_snapshot_receive_inflights_total
			etcd_debugging_server_alarms etcd_debugging_auth_revision etcd_debugging_mvcc_compact_revision
			etcd_debugging_mvcc_keys_total etcd_debugging_mvcc_watch_stream_total etcd_debugging_mvcc_watcher_total
			etcd_debugging_mvcc_slow_watcher_total etcd_debugging_mvcc_pending_events_total
			etcd_debugging_store_expires_total etcd_debugging_store_watch_requests_total etcd_debugging_store_watchers
			etcd_grpc_proxy_cache_hits_total etcd_grpc_proxy_cache_keys_total etcd_grpc_proxy_cache_misses_total
			etcd_grpc_proxy_events_coalescing_total etcd_grpc_proxy_watchers_coalescing_total`,
		moving: `etcd_server_proposals_committed_total etcd_server_proposals_applied_total
			etcd_server_proposals_failed_total etcd_server_leader_changes_seen_total etcd_server_slow_apply_total
			etcd_server_heartbeat_send_failures_total etcd_server_slow_read_indexes_total
			etcd_server_read_indexes_failed_total
			etcd_network_client_grpc_sent_bytes_total etcd_network_server_stream_failures_total
			etcd_network_peer_sent_bytes_total etcd_network_peer_received_bytes_total
			etcd_network_peer_sent_failures_total etcd_network_peer_received_failures_total
			etcd_network_peer_round_trip_time_seconds etcd_network_disconnected_peers_total
			etcd_network_snapshot_send_success etcd_network_snapshot_send_total_duration_seconds
			etcd_network_snapshot_receive_success etcd_network_snapshot_receive_total_duration_seconds
			etcd_network_snapshot_receive_failures
			etcd_disk_wal_fsync_duration_seconds etcd_disk_wal_write_duration_seconds etcd_disk_wal_write_bytes_total
			etcd_disk_backend_commit_duration_seconds etcd_disk_backend_snapshot_duration_seconds
			etcd_debugging_disk_backend_commit_rebalance_duration_seconds
			etcd_debugging_disk_backend_commit_spill_duration_seconds
			etcd_debugging_disk_backend_commit_write_duration_seconds
			etcd_snap_fsync_duration_seconds etcd_snap_db_fsync_duration_seconds etcd_snap_db_save_total_duration_seconds
			etcd_debugging_snap_save_marshalling_duration_seconds etcd_debugging_snap_save_total_duration_seconds
			etcd_debugging_mvcc_db_compaction_last etcd_debugging_mvcc_db_compaction_pause_duration_milliseconds
			etcd_debugging_mvcc_index_compaction_pause_duration_milliseconds
			etcd_debugging_server_watch_send_loop_watch_stream_duration_seconds
			etcd_debugging_server_watch_send_loop_watch_stream_duration_per_event_seconds
			etcd_debugging_server_watch_send_loop_control_stream_duration_seconds
			etcd_debugging_server_watch_send_loop_progress_duration_seconds
			etcd_mvcc_db_total_size_in_bytes etcd_mvcc_db_total_size_in_use_in_bytes`,
		level:   `os_fd_used os_fd_limit etcd_mvcc_db_open_read_transactions`,
		v2Store: `etcd_debugging_store_reads_total etcd_debugging_store_writes_total`,
	} {
		for family := range strings.FieldsSeq(families) {
			classes[family] = class
		}
	}
	return classes
}

var (
	// memberLabel matches the values of labels that differ between clusters or builds.
	memberLabel = regexp.MustCompile(`\b(To|From|Local|Remote|server_id|server_go_version)="[^"]{2,}"`)
	// seriesName splits a series into its family and, for a histogram, its part.
	seriesName = regexp.MustCompile(`^((?:etcd|grpc|os)_\w+?)(_bucket|_sum|_count)?(?:\{|$)`)
	// failureLabel matches the series of failed requests. During a fault, their number and kind depend on timing.
	failureLabel = regexp.MustCompile(`grpc_code="\w{3,}"|success="false"|status="error"`)
)

const meteredHeartbeat = 100 * time.Millisecond

// meteredCluster is a cluster whose first member leads, with a client of that member.
type meteredCluster struct {
	*process.Cluster
	t      *testing.T
	ctx    context.Context
	client *clientv3.Client
	conn   *grpc.ClientConn // does not retry

	idBytes int // what the random member IDs have added to the size of the requests

	baseline map[*process.Daemon]map[string]float64 // before the load
	// By series, summed over the running members at the last scrape.
	value, change map[string]float64
	// The series that any scrape has found to be exposed, other than 0, and other than the baseline.
	exposed, set, moved map[string]bool
}

func startMetered(t *testing.T, program string) *meteredCluster {
	flags := append(snapshotFlags(), "--metrics=extensive", "--bcrypt-cost=4", "--strict-reconfig-check=false",
		fmt.Sprint("--heartbeat-interval=", meteredHeartbeat.Milliseconds()), "--election-timeout=3000",
		"--warning-apply-duration=1ns", "--watch-progress-notify-interval=1s")
	c := &meteredCluster{
		Cluster: describe(t, []string{program, program, program}, false, flags...), t: t, ctx: within(t, 5*time.Minute),
		baseline: map[*process.Daemon]map[string]float64{},
		exposed:  map[string]bool{}, set: map[string]bool{}, moved: map[string]bool{},
	}
	noError(t, c.Start(c.ctx))
	c.lead(c.Members[0])
	c.client = connect(t, c.Members[0])
	var err error
	c.conn, err = grpc.NewClient(strings.TrimPrefix(c.Members[0].Client, "http://"),
		grpc.WithTransportCredentials(insecure.NewCredentials()))
	noError(t, err)
	t.Cleanup(func() { _ = c.conn.Close() })
	// A Sluice member that starts slowly requests /readyz from the others, which sets their gauges. So set them all.
	for _, d := range c.Members {
		awaitSuccess(t, func(ctx context.Context) error {
			page, err := d.Page(ctx, "/readyz")
			if err != nil {
				return err
			}
			return page.Close()
		})
	}
	awaitSuccess(t, func(ctx context.Context) error {
		for _, d := range c.Members { // a linearizable read waits for the entries of the start
			if _, err := connect(t, d).Get(ctx, "a"); err != nil {
				return err
			}
			c.baseline[d] = c.samples(d)
			if c.baseline[d][`etcd_cluster_version{cluster_version="3.7"}`] != 1 {
				return errors.New("the cluster version is not set")
			}
		}
		return nil
	})
	return c
}

// samples returns those of d's metrics that belong to etcd's families.
func (c *meteredCluster) samples(d *process.Daemon) map[string]float64 {
	all, err := d.Scrape(c.ctx)
	noError(c.t, err)
	samples := map[string]float64{}
	for series, value := range all {
		// A joining etcd member has two senders for each peer, and counts the peer twice if it has used both.
		if strings.HasPrefix(series, "etcd_network_active_peers") && d.Program == need.Oracle(c.t).Etcd {
			value = min(value, 1)
		}
		if seriesName.MatchString(series) && !strings.Contains(series, "NonBlockingDefrag") { // a gate of etcd 3.8
			samples[memberLabel.ReplaceAllString(series, `$1="*"`)] += value
		}
	}
	return samples
}

func (c *meteredCluster) scrape() {
	c.value, c.change = map[string]float64{}, map[string]float64{}
	for _, d := range c.Members {
		for series, value := range c.samples(d) {
			change := value - c.baseline[d][series]
			c.value[series] += value
			c.change[series] += change
			c.exposed[series] = true
			c.set[series] = c.set[series] || value != 0
			c.moved[series] = c.moved[series] || change != 0
		}
	}
}

// metricComparison compares the metrics of two clusters.
type metricComparison struct {
	ref, got *meteredCluster
	classes  map[string]metricClass
}

// differences scrapes both clusters, and returns what differs finds in the series of either.
func (m metricComparison) differences(differs func(series, part string, class metricClass) string) (found []string) {
	m.ref.scrape()
	m.got.scrape()
	all := maps.Clone(m.ref.exposed)
	maps.Copy(all, m.got.exposed)
	for _, series := range slices.Sorted(maps.Keys(all)) {
		name := seriesName.FindStringSubmatch(series)
		class := m.classes[name[1]]
		if class == unclassified {
			found = append(found, series+" is in no class")
		} else if difference := differs(series, name[2], class); difference != "" {
			found = append(found, series+": "+difference)
		}
	}
	return found
}

// counts compares the counted and the settled families. Of a histogram of durations, only the count is certain.
func (m metricComparison) counts(series, part string, class metricClass) string {
	isDuration := (part == "_bucket" || part == "_sum") && !strings.Contains(series, "lease_ttl")
	if want, have := m.wantChange(series), m.got.change[series]; class == counted && !isDuration && want != have {
		return fmt.Sprintf("changed by %v in sluice, want %v", have, want)
	}
	return m.states(series, part, class)
}

// calls is counts for the gRPC families alone.
func (m metricComparison) calls(series, part string, class metricClass) string {
	if !strings.HasPrefix(series, "grpc_") {
		return ""
	}
	return m.counts(series, part, class)
}

// wantChange is the change of a series in etcd, but for the differences that docs/monitoring.md lists.
func (m metricComparison) wantChange(series string) (change float64) {
	const applied = `etcd_server_apply_duration_seconds_count{op=%q,success="%v",version="v3"}`
	switch series {
	case "etcd_mvcc_range_total":
		return m.ref.change[series] - previousValues
	case "etcd_network_client_grpc_received_bytes_total":
		return m.ref.change[series] + float64(m.got.idBytes-m.ref.idBytes)
	case fmt.Sprintf(applied, "Put", false): // one put under NOSPACE enters only etcd's log
		return m.ref.change[series] - float64(len(m.ref.Members))
	case fmt.Sprintf(applied, "AuthStatus", true):
		return m.ref.change[fmt.Sprintf(applied, "unknown", true)]
	case `etcd_server_request_duration_seconds_count{success="true",type="Auth"}`:
		for other, n := range m.ref.change {
			if strings.HasPrefix(other, strings.TrimSuffix(series, `"}`)) && !strings.Contains(other, "Authenticate") {
				change += n
			}
		}
		return change
	}
	return m.ref.change[series]
}

func (m metricComparison) states(series, _ string, class metricClass) string {
	if want, have := m.ref.value[series], m.got.value[series]; class == settled && want != have {
		return fmt.Sprintf("is %v in etcd, %v in sluice", want, have)
	}
	return ""
}

// movements finds the series that only etcd exposes or moves.
func (m metricComparison) movements(series, part string, class metricClass) string {
	switch {
	case class == v2Store:
	case class == counted && failureLabel.MatchString(series): // compared exactly before the faults
	case m.ref.exposed[series] && !m.got.exposed[series]:
		return "only etcd exposes it"
	case part == "_bucket" || part == "_sum": // a duration can round to 0
	case m.ref.set[series] && !m.got.set[series] && class != settled:
		return "is set only in etcd"
	case m.ref.moved[series] && !m.got.moved[series] && class != settled && class != level:
		return "moves only in etcd"
	}
	return ""
}

// gaps finds what the load has failed to move in etcd, and has therefore not compared.
func (m metricComparison) gaps() (found []string) {
	moved := map[string]bool{}
	for series := range m.ref.exposed {
		if m.ref.moved[series] {
			moved[seriesName.FindStringSubmatch(series)[1]] = true
		} else if strings.HasPrefix(series, "grpc_server_started_total") {
			found = append(found, "the load does not move "+series)
		}
	}
	for family, class := range m.classes {
		// etcd counts these only if it wins a race: with a new leader, or with the end of the stream.
		byChance := family == "etcd_server_read_indexes_failed_total" ||
			family == "etcd_network_server_stream_failures_total"
		if (class == counted || class == moving) && !moved[family] && !byChance {
			found = append(found, "the load does not move "+family)
		}
	}
	return found
}

func TestMetricsMoveAsInEtcd(t *testing.T) {
	t.Parallel()
	ref, got := startMetered(t, need.Oracle(t).Etcd), startMetered(t, testkit.Sluice(t))
	m := metricComparison{ref: ref, got: got, classes: metricClasses()}
	both := func(steps ...func(*meteredCluster)) {
		for _, step := range steps {
			step(ref)
			step(got)
		}
	}

	both((*meteredCluster).requests)
	expectNoDifferences(t, func() []string {
		found := m.differences(m.counts)
		committed := got.value["etcd_server_proposals_committed_total"]
		if applied := got.value["etcd_server_proposals_applied_total"]; committed != applied {
			found = append(found, fmt.Sprintf("%v proposals are committed, %v applied", committed, applied))
		}
		return found
	})

	both((*meteredCluster).locks)
	expectNoDifferences(t, func() []string { return m.differences(m.calls) })

	both((*meteredCluster).operations, (*meteredCluster).awaitExpiry)
	expectNoDifferences(t, func() []string { return m.differences(m.states) })

	both((*meteredCluster).badInput, (*meteredCluster).loseQuorum)
	expectNoDifferences(t, func() []string { return append(m.differences(m.movements), m.gaps()...) })
}
