//go:build integration || long

package conformance

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"syscall"
	"time"

	"go.etcd.io/etcd/api/v3/authpb"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/metadata"
	"google.golang.org/protobuf/encoding/protowire"

	"sluice/bench/process"
	"sluice/server/rpc/electionpb"
	"sluice/server/rpc/lockpb"
	"sluice/tests/testkit/need"
)

// errorOf drops the result of a call.
func errorOf[T any](_ T, err error) error { return err }

func (c *meteredCluster) succeeds(errs ...error) {
	c.t.Helper()
	for i, err := range errs {
		if err != nil {
			c.t.Fatalf("%s, call %d: %v", c.Members[0].Program, i, err)
		}
	}
}

func (c *meteredCluster) fails(errs ...error) {
	c.t.Helper()
	for i, err := range errs {
		if err == nil {
			c.t.Fatalf("%s, call %d has succeeded", c.Members[0].Program, i)
		}
	}
}

// drain reads a stream to its end, and returns the error with which it has failed, if any.
func drain[T any](stream interface{ Recv() (T, error) }, err error) error {
	for err == nil {
		_, err = stream.Recv()
	}
	if errors.Is(err, io.EOF) {
		return nil
	}
	return err
}

// requests sends the same requests whatever the timing: none is retried.
func (c *meteredCluster) requests() {
	c.keyLoad()
	c.authLoad() // before any watch is open: Sluice ends those without a user once it sees that authentication is on
	c.watchLoad()
	c.maintenanceLoad()
	c.memberLoad()
}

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
		c.succeeds(errorOf(c.client.Do(c.ctx, op)))
	}
	future, keep := clientv3.WithRev(1000), clientv3.WithIgnoreValue()
	for _, op := range []clientv3.Op{
		get("a", future), put("none", "", keep), put("a", "", clientv3.WithLease(9)), put("", ""),
		txn([]clientv3.Cmp{exists}, put("none", "", keep)), txn([]clientv3.Cmp{exists, exists}, get("a", future)),
		txn(nil, put("a", "", prev), get("a", future)), put("large", strings.Repeat("x", 1600<<10)),
	} {
		c.fails(errorOf(c.client.Do(c.ctx, op)))
	}
	kv := pb.NewKVClient(c.conn)
	c.succeeds(
		drain(kv.RangeStream(c.ctx, &pb.RangeRequest{Key: []byte("a"), RangeEnd: []byte("z")})),
		errorOf(c.client.Compact(c.ctx, 8, clientv3.WithCompactPhysical())),
	)
	c.fails(
		errorOf(c.client.Compact(c.ctx, 8)),
		errorOf(c.client.Do(c.ctx, txn(nil, del("a"), get("a", clientv3.WithRev(2))))),
		drain(kv.RangeStream(c.ctx, &pb.RangeRequest{Key: []byte("a"), Revision: 2})),
	)
}

// previousValues is the number of events in watchLoad that carry a previous value.
const previousValues = 3

// watchLoad watches leased keys. It leaves the watcher open.
func (c *meteredCluster) watchLoad() {
	leases := pb.NewLeaseClient(c.conn)
	c.succeeds(errorOf(leases.LeaseGrant(c.ctx, &pb.LeaseGrantRequest{ID: 7, TTL: 600})))
	events := c.client.Watch(c.ctx, "leased/",
		clientv3.WithPrefix(), clientv3.WithCreatedNotify(), clientv3.WithPrevKV())
	<-events
	for _, key := range []string{"leased/1", "leased/2", "leased/1"} {
		c.succeeds(errorOf(c.client.Put(c.ctx, key, "x", clientv3.WithLease(7))))
		<-events
	}
	renewals, err := leases.LeaseKeepAlive(c.ctx)
	c.succeeds(err)
	c.succeeds(
		renewals.Send(&pb.LeaseKeepAliveRequest{ID: 7}), renewals.CloseSend(), drain(renewals, nil),
		errorOf(c.client.TimeToLive(c.ctx, 7)), errorOf(c.client.Leases(c.ctx)), errorOf(c.client.Revoke(c.ctx, 7)),
	)
	<-events
	c.succeeds(c.client.RequestProgress(c.ctx))
	<-events
	c.fails(errorOf(c.client.Revoke(c.ctx, 7)), errorOf(c.client.Grant(c.ctx, 1<<62)))

	history, err := pb.NewWatchClient(c.conn).Watch(c.ctx)
	c.succeeds(err)
	c.succeeds(
		history.Send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{
			CreateRequest: &pb.WatchCreateRequest{Key: []byte("leased/2"), StartRevision: 9},
		}}),
		errorOf(history.Recv()), errorOf(history.Recv()),
		history.Send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CancelRequest{
			CancelRequest: &pb.WatchCancelRequest{},
		}}),
		errorOf(history.Recv()), history.CloseSend(),
	)
}

// locks uses the lock and election services, whose reads differ between the two servers.
func (c *meteredCluster) locks() {
	c.succeeds(errorOf(pb.NewLeaseClient(c.conn).LeaseGrant(c.ctx, &pb.LeaseGrantRequest{ID: 8, TTL: 600})))
	locks, elections := lockpb.NewLockClient(c.conn), electionpb.NewElectionClient(c.conn)
	lock, err := locks.Lock(c.ctx, &lockpb.LockRequest{Name: []byte("lock"), Lease: 8})
	c.succeeds(err)
	won, err := elections.Campaign(c.ctx, &electionpb.CampaignRequest{Name: []byte("vote"), Lease: 8})
	c.succeeds(err,
		errorOf(locks.Unlock(c.ctx, &lockpb.UnlockRequest{Key: lock.Key})),
		errorOf(elections.Proclaim(c.ctx, &electionpb.ProclaimRequest{Leader: won.GetLeader()})),
		errorOf(elections.Leader(c.ctx, &electionpb.LeaderRequest{Name: []byte("vote")})),
		errorOf(elections.Resign(c.ctx, &electionpb.ResignRequest{Leader: won.GetLeader()})),
	)
}

func (c *meteredCluster) authLoad() {
	a, ctx := c.client, c.ctx
	c.succeeds(
		errorOf(a.UserAdd(ctx, "user", "old")), errorOf(a.UserChangePassword(ctx, "user", "new")),
		errorOf(a.RoleAdd(ctx, "role")), errorOf(a.UserGrantRole(ctx, "user", "role")),
		errorOf(a.RoleGrantPermission(ctx, "role", "a", "", clientv3.PermissionType(authpb.Permission_READ))),
		errorOf(a.UserGet(ctx, "user")), errorOf(a.RoleGet(ctx, "role")), errorOf(a.UserList(ctx)),
		errorOf(a.RoleList(ctx)), errorOf(a.AuthStatus(ctx)),
	)
	c.fails(errorOf(a.RoleAdd(ctx, "role")), errorOf(a.UserGet(ctx, "nobody")))
	enableAuth(ctx, c.t, a)
	with := func(token string) context.Context {
		return metadata.AppendToOutgoingContext(ctx, rpctypes.TokenFieldNameGRPC, token)
	}
	as := func(name, password string) context.Context {
		session, err := a.Authenticate(ctx, name, password)
		c.succeeds(err)
		return with(session.Token)
	}
	user := as("user", "new")
	c.succeeds(errorOf(a.Get(user, "a")))
	c.fails(
		errorOf(a.Authenticate(ctx, "user", "old")), errorOf(a.Get(user, "b")), errorOf(a.Put(user, "a", "")),
		errorOf(a.Txn(user).Then(clientv3.OpGet("b")).Commit()), errorOf(a.UserList(user)),
		errorOf(pb.NewKVClient(c.conn).Put(with("invalid"), &pb.PutRequest{Key: []byte("a")})),
	)
	c.succeeds(
		errorOf(a.AuthDisable(as("root", "r"))), errorOf(a.RoleRevokePermission(ctx, "role", "a", "")),
		errorOf(a.UserRevokeRole(ctx, "user", "role")), errorOf(a.RoleDelete(ctx, "role")),
		errorOf(a.UserDelete(ctx, "user")),
	)
}

func (c *meteredCluster) maintenanceLoad() {
	m, health := pb.NewMaintenanceClient(c.conn), healthpb.NewHealthClient(c.conn)
	alarm := func(action pb.AlarmRequest_AlarmAction) error {
		return errorOf(m.Alarm(c.ctx, &pb.AlarmRequest{Action: action, MemberID: 1, Alarm: pb.AlarmType_NOSPACE}))
	}
	c.succeeds(
		errorOf(m.Status(c.ctx, &pb.StatusRequest{})), errorOf(m.Hash(c.ctx, &pb.HashRequest{})),
		errorOf(m.HashKV(c.ctx, &pb.HashKVRequest{})), errorOf(m.Defragment(c.ctx, &pb.DefragmentRequest{})),
		errorOf(m.Downgrade(c.ctx, &pb.DowngradeRequest{Action: pb.DowngradeRequest_VALIDATE, Version: "3.6"})),
		errorOf(health.Check(c.ctx, &healthpb.HealthCheckRequest{})),
		errorOf(health.List(c.ctx, &healthpb.HealthListRequest{})),
		alarm(pb.AlarmRequest_GET), alarm(pb.AlarmRequest_ACTIVATE),
	)
	c.fails(errorOf(c.client.Put(c.ctx, "a", "")), c.get("/health"))
	c.succeeds(alarm(pb.AlarmRequest_DEACTIVATE), c.get("/health"), c.get("/livez"), c.get("/readyz"))
	states, err := health.Watch(c.ctx, &healthpb.HealthCheckRequest{})
	c.succeeds(err)
	c.succeeds(errorOf(states.Recv()))
}

// get requests a page of the first member.
func (c *meteredCluster) get(path string) error {
	page, err := c.Members[0].Page(c.ctx, path)
	if err != nil {
		return err
	}
	return page.Close()
}

func (c *meteredCluster) memberLoad() {
	added, err := c.client.MemberAddAsLearner(c.ctx, []string{"http://" + need.Address(c.t)})
	c.succeeds(err)
	id := added.Member.ID
	c.idBytes = 3 * protowire.SizeVarint(id)
	c.fails(errorOf(c.client.MemberPromote(c.ctx, id)))
	c.succeeds(
		errorOf(c.client.MemberUpdate(c.ctx, id, []string{"http://" + need.Address(c.t)})),
		errorOf(c.client.MemberList(c.ctx)), errorOf(c.client.MemberRemove(c.ctx, id)),
	)
}

// lead makes d the leader.
func (c *meteredCluster) lead(d *process.Daemon) {
	awaitSuccess(c.t, func(ctx context.Context) error {
		leader, err := c.Leader(ctx)
		if err != nil || leader == d {
			return err
		}
		target, err := d.Status(ctx)
		if err != nil {
			return err
		}
		_, err = connect(c.t, leader).MoveLeader(ctx, target.Header.MemberId)
		return errors.Join(err, errors.New("the leader is another member"))
	})
}

// operations expires a lease, saves a snapshot, adds a member that needs one, and changes the leader.
func (c *meteredCluster) operations() {
	lease, err := c.client.Grant(c.ctx, 1)
	c.succeeds(err, drain(pb.NewMaintenanceClient(c.conn).Snapshot(c.ctx, &pb.SnapshotRequest{})))
	c.succeeds(errorOf(c.client.Put(c.ctx, "expiring", "", clientv3.WithLease(lease.ID))))
	progress := c.client.Watch(c.ctx, "quiet", clientv3.WithProgressNotify())
	c.lead(c.Members[1])
	c.lead(c.Members[0])
	for range awayPuts {
		awaitSuccess(c.t, func(ctx context.Context) error { return errorOf(c.client.Put(ctx, "k", "v")) })
	}
	learner, err := c.Add(c.ctx, c.Members[0].Program, true)
	c.succeeds(err)
	c.succeeds(c.Promote(c.ctx, learner))
	observed, err := electionpb.NewElectionClient(c.conn).Observe(c.ctx, &electionpb.LeaderRequest{Name: []byte("seen")})
	c.succeeds(err, errorOf(c.client.Put(c.ctx, "seen/1", "")))
	c.succeeds(errorOf(observed.Recv()))
	<-progress
}

// awaitExpiry waits for the lease of operations.
func (c *meteredCluster) awaitExpiry() {
	awaitSuccess(c.t, func(ctx context.Context) error {
		if resp, err := c.client.Get(ctx, "expiring"); err != nil || resp.Count > 0 {
			return errors.Join(err, errors.New("the lease has not expired"))
		}
		return nil
	})
}

// badInput sends malformed peer messages and oversized stream messages.
func (c *meteredCluster) badInput() {
	other, err := c.Members[1].Status(c.ctx)
	c.succeeds(err)
	for path, from := range map[string]uint64{"/raft": other.Header.MemberId, "/raft/snapshot": 0} {
		req, err := http.NewRequestWithContext(c.ctx, http.MethodPost, c.Members[0].Peer+path, strings.NewReader("bad"))
		c.succeeds(err)
		req.Header.Set("X-Etcd-Cluster-ID", fmt.Sprintf("%x", other.Header.ClusterId))
		req.Header.Set("X-Server-From", fmt.Sprintf("%x", from))
		req.Header.Set("X-Server-Version", "3.7.0")
		req.Header.Set("X-Min-Cluster-Version", "3.0.0")
		req.Close = true
		resp, err := c.Members[0].HTTP().Do(req)
		c.succeeds(err)
		c.succeeds(resp.Body.Close())
	}
	for _, path := range []string{pb.Watch_Watch_FullMethodName, pb.Lease_LeaseKeepAlive_FullMethodName} {
		stream, err := c.conn.NewStream(c.ctx, &grpc.StreamDesc{ClientStreams: true, ServerStreams: true}, path)
		c.succeeds(err)
		_ = stream.SendMsg(&pb.PutRequest{Value: make([]byte, 3<<20)}) // the error comes from RecvMsg
		c.fails(stream.RecvMsg(&pb.PutResponse{}))
	}
}

// loseQuorum stalls the leader, kills the other members, and gives up on a write and a read.
func (c *meteredCluster) loseQuorum() {
	leader := c.Members[0]
	c.lead(leader)
	c.succeeds(leader.Signal(syscall.SIGSTOP))
	time.Sleep(5 * meteredHeartbeat) // the length of the stall
	c.succeeds(leader.Signal(syscall.SIGCONT))
	c.scrape()
	for _, d := range c.Members[1:] {
		d.Kill()
	}
	c.Members = c.Members[:1]
	ctx, cancel := context.WithCancel(c.ctx)
	var calls sync.WaitGroup
	defer calls.Wait()
	defer cancel()
	calls.Go(func() { _, _ = c.client.Put(ctx, "a", "") })
	calls.Go(func() { _, _ = c.client.Get(ctx, "a") })
	awaitSuccess(c.t, func(context.Context) error {
		c.scrape()
		if c.value["etcd_server_proposals_pending"] == 0 && !c.moved["etcd_server_proposals_failed_total"] ||
			!c.moved["etcd_server_slow_read_indexes_total"] {
			return fmt.Errorf("%s reports no stuck write or read", leader.Program)
		}
		return nil
	})
}
