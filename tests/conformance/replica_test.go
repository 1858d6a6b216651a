//go:build long

package conformance

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"

	"sluice/bench/process"
	"sluice/tests/testkit"
	"sluice/tests/testkit/need"
)

// TestReadOnlyReplica adds a learner that serves reads to three members, and reads, watches and logs in through it
// alone, while members of either kind lead and the leader dies. What it may not do is refused as by etcd's learners.
func TestReadOnlyReplica(t *testing.T) {
	t.Parallel()
	own := testkit.Sluice(t)
	etcd := need.Oracle(t).Etcd
	for name, programs := range map[string][]string{
		"Sluice": {own, own, own},
		"both":   {etcd, own, etcd}, // once the leader is dead, the other etcd can lead, and the Sluice
	} {
		t.Run(name, func(t *testing.T) {
			ctx := within(t, 2*time.Minute)
			c := describe(t, programs, false, "--strict-reconfig-check=false")
			if err := c.Start(ctx); err != nil {
				t.Fatal(err)
			}
			voters := append([]*process.Daemon{}, c.Members...)
			c.SetEnv([]string{"ETCD_LEARNER_SERVES_READS=true"}) // for the one that is to come
			replica, err := joinLearner(ctx, c, own)
			if err != nil {
				t.Fatal(err)
			}
			r := &replicaCheck{ctx: ctx, t: t, c: c, replica: replica, through: connect(t, replica)}
			r.watch = r.through.Watch(ctx, "k", clientv3.WithRev(1))
			for _, d := range voters { // whichever leads, fresh reads come from it
				r.lead(d)
				r.reads(d)
			}
			r.refusals()
			r.probes()
			voters[2].Kill() // it leads
			c.Members = append(append([]*process.Daemon{}, voters[:2]...), replica)
			r.reads(voters[1])
			r.watched()
			r.users(voters[1])
		})
	}
}

// replicaCheck is a cluster with a replica, and a client that knows the replica alone.
type replicaCheck struct {
	ctx     context.Context
	t       *testing.T
	c       *process.Cluster
	replica *process.Daemon
	through *clientv3.Client
	watch   clientv3.WatchChan
	puts    int
}

// lead makes d the leader, and returns when the replica knows it.
func (r *replicaCheck) lead(d *process.Daemon) {
	r.t.Helper()
	s, err := d.Status(r.ctx)
	if err != nil {
		r.t.Fatal(err)
	}
	for {
		if leader, err := r.c.Leader(r.ctx); err == nil && leader != d {
			_, _ = connect(r.t, leader).MoveLeader(r.ctx, s.Header.MemberId) // looked at below
		}
		at, err := r.replica.Status(r.ctx)
		if err == nil && at.Leader == s.Header.MemberId {
			return
		}
		select {
		case <-r.ctx.Done():
			r.t.Fatalf("%s does not lead: %v %v", d.Name, at, err)
		case <-time.After(50 * time.Millisecond):
		}
	}
}

// reads puts through d, and wants each read at the replica to show what was acknowledged before it began.
func (r *replicaCheck) reads(d *process.Daemon) {
	r.t.Helper()
	voter := connect(r.t, d)
	if _, err := r.through.Get(r.ctx, "k"); err != nil { // there may be no leader yet
		r.t.Fatalf("get at the replica, %s is up: %v", d.Name, err)
	}
	lease, err := voter.Grant(r.ctx, 100)
	if err != nil {
		r.t.Fatal(err)
	}
	for range 30 {
		r.puts++
		want := fmt.Sprint(r.puts)
		p, err := voter.Put(r.ctx, "k", want)
		if err != nil {
			r.t.Fatal(err)
		}
		g, err := r.through.Get(r.ctx, "k")
		if err != nil || len(g.Kvs) != 1 || string(g.Kvs[0].Value) != want || g.Header.Revision < p.Header.Revision {
			r.t.Fatalf("get at the replica after %s at revision %d: %v %v", want, p.Header.Revision, g, err)
		}
		x, err := r.through.Txn(r.ctx).If(clientv3.Compare(clientv3.Value("k"), "=", want)).
			Then(clientv3.OpGet("k")).Commit()
		if err != nil || !x.Succeeded {
			r.t.Fatalf("transaction at the replica after %s: %v %v", want, x, err)
		}
	}
	ttl, err := r.through.TimeToLive(r.ctx, lease.ID)
	if err != nil || ttl.GrantedTTL != 100 || ttl.TTL > 100 || ttl.TTL < 1 {
		r.t.Errorf("lease at the replica: %v %v", ttl, err)
	}
}

func (r *replicaCheck) refusals() {
	r.t.Helper()
	_, put := r.through.Put(r.ctx, "k", "refused")
	_, grant := r.through.Grant(r.ctx, 10)
	_, add := r.through.MemberAdd(r.ctx, []string{"http://127.0.0.1:1"})
	_, user := r.through.UserAdd(r.ctx, "u", "p")
	_, txn := r.through.Txn(r.ctx).Then(clientv3.OpPut("k", "refused")).Commit()
	for what, err := range map[string]error{"put": put, "grant": grant, "member": add, "user": user, "txn": txn} {
		if err == nil || err.Error() != "etcdserver: rpc not supported for learner" {
			r.t.Errorf("%s at the replica: %v", what, err)
		}
	}
}

// probes wants every probe to say that the replica is good for clients.
func (r *replicaCheck) probes() {
	r.t.Helper()
	client := r.replica.HTTP()
	defer client.CloseIdleConnections()
	for _, path := range []string{"/health", "/livez", "/readyz"} {
		req, err := http.NewRequestWithContext(r.ctx, http.MethodGet, r.replica.Client+path, nil)
		if err != nil {
			r.t.Fatal(err)
		}
		resp, err := client.Do(req)
		if err != nil {
			r.t.Fatal(err)
		}
		resp.Body.Close()
		if resp.StatusCode != http.StatusOK {
			r.t.Errorf("%s at the replica: %s", path, resp.Status)
		}
	}
	awaitHealth(r.t, watchHealth(r.ctx, r.t, r.replica), healthpb.HealthCheckResponse_SERVING)
}

// watched wants the replica's watch to have told every put, once and in order.
func (r *replicaCheck) watched() {
	r.t.Helper()
	for next := 1; next <= r.puts; {
		select {
		case w, ok := <-r.watch:
			if !ok || w.Err() != nil {
				r.t.Fatalf("watch at the replica: %v", w.Err())
			}
			for _, ev := range w.Events {
				if string(ev.Kv.Value) != fmt.Sprint(next) {
					r.t.Fatalf("watch at the replica: %s, want %d", ev.Kv.Value, next)
				}
				next++
			}
		case <-r.ctx.Done():
			r.t.Fatalf("watch at the replica: put %d of %d does not come", next, r.puts)
		}
	}
}

// users turns authentication on, and logs in at the replica alone.
func (r *replicaCheck) users(d *process.Daemon) {
	r.t.Helper()
	admin := connect(r.t, d)
	must := func(_ any, err error) {
		r.t.Helper()
		if err != nil {
			r.t.Fatal(err)
		}
	}
	must(admin.RoleAdd(r.ctx, "r"))
	must(admin.RoleGrantPermission(r.ctx, "r", "k", "", clientv3.PermissionType(clientv3.PermRead)))
	must(admin.UserAdd(r.ctx, "alice", "q"))
	must(admin.UserGrantRole(r.ctx, "alice", "r"))
	enableAuth(r.ctx, r.t, admin)
	alice := login(r.t, r.replica, "alice", "q")
	if g, err := alice.Get(r.ctx, "k"); err != nil || len(g.Kvs) != 1 {
		r.t.Errorf("what alice may read at the replica: %v %v", g, err)
	}
	if _, err := alice.Get(r.ctx, "other"); !errors.Is(err, rpctypes.ErrPermissionDenied) {
		r.t.Errorf("what alice may not read at the replica: %v", err)
	}
}
