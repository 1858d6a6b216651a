package conformance

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"

	"sluice/bench/process"
)

// exactMetrics must change by the same amount in both servers. The manual says why others can differ.
var exactMetrics = regexp.MustCompile(`^(` + strings.Join([]string{
	`grpc_server_(started|handled)_total`, `etcd_mvcc_(put|delete)_total`, `etcd_mvcc_hash_.*`,
	`etcd_debugging_mvcc_(keys_total|events_total|watcher_total|watch_stream_total|total_put_size_in_bytes)`,
	`etcd_debugging_mvcc_(current_revision|compact_revision|db_compaction_keys_total)`, `etcd_debugging_auth_revision`,
	`etcd_server_(client_requests_total|range_duration_seconds_count)`, `etcd_debugging_lease_.*`,
	`etcd_network_client_grpc_received_bytes_total`, `etcd_server_request_duration_seconds_count.*"Auth.*`,
}, "|") + `)(\{|$)`)

// memberLabel matches labels whose values differ between clusters or builds.
var memberLabel = regexp.MustCompile(`\b(To|From|Local|Remote|server_id|server_go_version)="[^"]*",?`)

// meteredCluster is three members, and a client of the first.
type meteredCluster struct {
	*process.Cluster
	t        *testing.T
	ctx      context.Context
	client   *clientv3.Client
	baseline map[string]float64
}

func startMetered(t *testing.T, program string) *meteredCluster {
	flags := append(snapshotFlags(), "--metrics=extensive", "--bcrypt-cost=4", "--election-timeout=3000",
		"--strict-reconfig-check=false")
	c := &meteredCluster{Cluster: describe(t, []string{program, program, program}, false, flags...), t: t}
	c.ctx = within(t, 5*time.Minute)
	noError(t, c.Start(c.ctx))
	c.client = connect(t, c.Members[0])
	awaitSuccess(t, func(context.Context) error {
		if c.baseline = c.totals(); c.baseline[`etcd_cluster_version{cluster_version="3.7"}`] != 3 {
			return errors.New("the cluster version is not set")
		}
		return nil
	})
	c.baseline = c.totals()
	return c
}

// totals returns etcd's metrics, summed over the members. A histogram is represented by its count.
func (c *meteredCluster) totals() map[string]float64 {
	totals := map[string]float64{}
	for _, d := range c.Members {
		samples, err := d.Scrape(c.ctx)
		noError(c.t, err)
		for series, value := range samples {
			name, _, _ := strings.Cut(series, "{")
			family, _, _ := strings.Cut(name, "_")
			if slices.Contains([]string{"etcd", "grpc", "os"}, family) &&
				!strings.HasSuffix(name, "_bucket") && !strings.HasSuffix(name, "_sum") {
				totals[memberLabel.ReplaceAllString(series, "")] += value
			}
		}
	}
	return totals
}

// errorOf drops the result of a call.
func errorOf[T any](_ T, err error) error { return err }

// keyLoad makes every kind of read and write.
func (c *meteredCluster) keyLoad() {
	get, put, del, prev := clientv3.OpGet, clientv3.OpPut, clientv3.OpDelete, clientv3.WithPrevKV()
	exists := clientv3.Compare(clientv3.Version("a"), ">", 0)
	missing := clientv3.Compare(clientv3.Version("a"), "=", 0)
	txn := func(compares []clientv3.Cmp, ops ...clientv3.Op) clientv3.Op {
		return clientv3.OpTxn(compares, ops, ops)
	}
	for _, op := range []clientv3.Op{
		put("a", "1"), put("a", "22", prev), put("a", "", clientv3.WithIgnoreValue()), put("b/1", "x"), put("b/2", "x"),
		get("a"), get("none"), get("b/", clientv3.WithPrefix()), get("a", clientv3.WithSerializable()),
		get("b/", clientv3.WithPrefix(), clientv3.WithCountOnly()),
		txn(nil, get("a")), txn([]clientv3.Cmp{exists}, get("a")), txn([]clientv3.Cmp{exists}, put("c", "1")),
		txn([]clientv3.Cmp{exists, missing, exists}, get("a"), put("c", "2", prev), del("none", prev)),
		txn(nil, txn([]clientv3.Cmp{exists}, put("d", "1"), put("e", "1"))),
		del("none"), del("b/", clientv3.WithPrefix()), del("c", prev),
	} {
		noError(c.t, errorOf(c.client.Do(c.ctx, op)))
	}
	for _, op := range []clientv3.Op{
		get("a", clientv3.WithRev(1000)), put("none", "", clientv3.WithIgnoreValue()), put("a", "", clientv3.WithLease(9)),
		txn([]clientv3.Cmp{exists}, put("none", "", clientv3.WithIgnoreValue())),
	} {
		if _, err := c.client.Do(c.ctx, op); err == nil {
			c.t.Fatalf("%+v has succeeded", op)
		}
	}
	noError(c.t, errorOf(c.client.HashKV(c.ctx, c.Members[0].Client, 0)))
	noError(c.t, errorOf(pb.NewMaintenanceClient(c.client.ActiveConnection()).Hash(c.ctx, &pb.HashRequest{})))
	noError(c.t, errorOf(c.client.Compact(c.ctx, 8, clientv3.WithCompactPhysical())))
}

// authRequests is the number of auth requests in sessionLoad.
const authRequests = 5

// sessionLoad uses leases, watches, users and roles.
func (c *meteredCluster) sessionLoad() {
	leases := pb.NewLeaseClient(c.client.ActiveConnection())
	noError(c.t, errorOf(leases.LeaseGrant(c.ctx, &pb.LeaseGrantRequest{ID: 7, TTL: 600})))
	events := c.client.Watch(c.ctx, "leased/", clientv3.WithPrefix(), clientv3.WithCreatedNotify())
	<-events
	for _, key := range []string{"leased/1", "leased/2", "leased/3"} {
		noError(c.t, errorOf(c.client.Put(c.ctx, key, "x", clientv3.WithLease(7))))
		<-events
	}
	renewals, err := leases.LeaseKeepAlive(c.ctx)
	noError(c.t, err)
	noError(c.t, renewals.Send(&pb.LeaseKeepAliveRequest{ID: 7}))
	noError(c.t, errorOf(renewals.Recv()))
	noError(c.t, renewals.CloseSend())
	if _, err := renewals.Recv(); !errors.Is(err, io.EOF) {
		c.t.Fatal(err)
	}
	noError(c.t, errorOf(c.client.TimeToLive(c.ctx, 7)))
	noError(c.t, errorOf(c.client.Revoke(c.ctx, 7)))
	<-events
	noError(c.t, errorOf(c.client.UserAdd(c.ctx, "user", "secret")))
	noError(c.t, errorOf(c.client.RoleAdd(c.ctx, "role")))
	noError(c.t, errorOf(c.client.UserGrantRole(c.ctx, "user", "role")))
	noError(c.t, errorOf(c.client.UserList(c.ctx)))
	noError(c.t, errorOf(c.client.AuthStatus(c.ctx)))
	noError(c.t, errorOf(c.client.MemberList(c.ctx)))
}

func TestRequestsAreCountedAsInEtcd(t *testing.T) {
	t.Parallel()
	ref, got := startMetered(t, process.NeedOracle(t).Etcd), startMetered(t, process.NeedSluice(t))
	for _, c := range []*meteredCluster{ref, got} {
		c.keyLoad()
		c.sessionLoad()
	}
	expectNoDifferences(t, func() (found []string) {
		want, have := ref.totals(), got.totals()
		all := maps.Clone(want)
		maps.Copy(all, have)
		for _, series := range slices.Sorted(maps.Keys(all)) {
			a, b := want[series]-ref.baseline[series], have[series]-got.baseline[series]
			if strings.Contains(series, `type="Auth"`) {
				a = authRequests // an intended difference: Sluice also has their total
			}
			if exactMetrics.MatchString(series) && a != b {
				found = append(found, fmt.Sprintf("%s changed by %v in etcd, by %v in sluice", series, a, b))
			}
		}
		if have[`etcd_server_request_duration_seconds_count{success="true",type="Auth"}`] == 0 {
			found = append(found, "the total of auth requests is missing")
		}
		committed, applied := have["etcd_server_proposals_committed_total"], have["etcd_server_proposals_applied_total"]
		if committed != applied {
			found = append(found, fmt.Sprintf("%v proposals are committed, %v applied", committed, applied))
		}
		return found
	})
}
