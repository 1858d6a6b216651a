//go:build long

package conformance

import (
	"context"
	"strings"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"sluice/bench/process"
	"sluice/tests/testkit"
	"sluice/tests/testkit/need"
)

// TestMembershipOfMixedClusters founds clusters of Sluice and of both kinds, and takes them through everything
// that membership is: a learner that joins, is refused while it lags and promoted through any member; a member
// that is removed, ends by itself and does not start again; a lost data directory that is refused.
func TestMembershipOfMixedClusters(t *testing.T) {
	t.Parallel()
	own := testkit.Sluice(t)
	etcd := need.Oracle(t).Etcd
	for name, programs := range map[string][]string{
		"Sluice": {own, own, own, own},
		"both":   {own, etcd, own, etcd},
	} {
		t.Run(name, func(t *testing.T) {
			ctx := within(t, 3*time.Minute)
			c := describe(t, programs[:3], false)
			if err := c.Start(ctx); err != nil {
				t.Fatal(err)
			}
			removed := c.Members[0]
			learner, err := joinLearner(ctx, c, programs[3])
			if err != nil {
				t.Fatal(err)
			}
			if err := c.Promote(ctx, learner); err != nil {
				t.Fatal(err)
			}
			removeAndRestart(ctx, t, c, removed)
			if err := c.Await(ctx); err != nil { // the removed member may have led
				t.Fatal(err)
			}
			sameHashes(ctx, t, c)
			refuseLostDirectory(ctx, t, c, c.Members[1])
		})
	}
}

// joinLearner adds a learner once the members have been connected for long enough, and starts it.
func joinLearner(ctx context.Context, c *process.Cluster, program string) (*process.Daemon, error) {
	var d *process.Daemon
	err := onceHealthy(ctx, func() (err error) {
		d, err = c.Add(ctx, program, true)
		return err
	})
	return d, err
}

// onceHealthy calls change until the members have been connected for long enough to allow it.
func onceHealthy(ctx context.Context, change func() error) error {
	for {
		err := change()
		if err == nil || !strings.Contains(err.Error(), "unhealthy cluster") {
			return err
		}
		select {
		case <-ctx.Done():
			return err
		case <-time.After(200 * time.Millisecond):
		}
	}
}

// removeAndRestart removes d through another member: its process ends, and ends again when it is started.
func removeAndRestart(ctx context.Context, t *testing.T, c *process.Cluster, d *process.Daemon) {
	t.Helper()
	id, err := c.ID(ctx, d)
	if err != nil {
		t.Fatal(err)
	}
	c.Members = c.Members[1:]
	cli, err := c.Connect()
	if err != nil {
		t.Fatal(err)
	}
	defer cli.Close()
	if err := onceHealthy(ctx, func() error {
		_, err := cli.MemberRemove(ctx, id)
		return err
	}); err != nil {
		t.Fatal(err)
	}
	for _, what := range []string{"after its removal", "started again"} {
		select {
		case <-d.Exited():
		case <-time.After(30 * time.Second):
			d.Kill()
			t.Fatalf("%s %s still runs\n%s", d.Name, what, d.Log())
		}
		if !strings.Contains(d.Log(), "removed") {
			t.Errorf("%s %s does not say why it ends\n%s", d.Name, what, d.Log())
		}
		if what == "after its removal" {
			if err := d.Spawn(); err != nil {
				t.Fatal(err)
			}
		}
	}
}

// refuseLostDirectory starts d with an empty data directory as if it founded the cluster.
func refuseLostDirectory(ctx context.Context, t *testing.T, c *process.Cluster, d *process.Daemon) {
	t.Helper()
	if err := d.Stop(); err != nil {
		t.Fatal(err)
	}
	lost := *d
	lost.Dir, lost.Joining = t.TempDir()+"/empty", false
	if err := lost.Spawn(); err != nil {
		t.Fatal(err)
	}
	select {
	case <-lost.Exited():
	case <-ctx.Done():
		t.Fatal("a member without its data still runs")
	}
	if !strings.Contains(lost.Log(), "has already been bootstrapped") {
		t.Errorf("the refusal is %s", lost.Log())
	}
	if err := d.Start(ctx); err != nil {
		t.Errorf("with its data: %v", err)
	}
}

// A burst of renewals, unknown leases among them, is answered in order through every member, whichever kind leads.
func TestRenewalsOfMixedClusters(t *testing.T) {
	t.Parallel()
	const leases, burst = 40, 1200
	own := testkit.Sluice(t)
	c := describe(t, []string{own, need.Oracle(t).Etcd, own}, false)
	g := &group{Cluster: c, t: t, ctx: within(t, 3*time.Minute)}
	if err := c.Start(g.ctx); err != nil {
		t.Fatal(err)
	}
	ttls := map[int64]int64{}
	granting := pb.NewLeaseClient(g.client(g.leader()).ActiveConnection())
	for id := int64(1); id <= leases; id++ {
		ttls[id] = 1000 + id
		if _, err := granting.LeaseGrant(g.ctx, &pb.LeaseGrantRequest{ID: id, TTL: ttls[id]}); err != nil {
			t.Fatal(err)
		}
	}
	for _, leader := range c.Members[:2] {
		g.until("it leads", func() error {
			_, err := g.client(g.leader()).MoveLeader(g.ctx, g.id(leader))
			return err
		})
		for _, d := range c.Members {
			client, member := g.client(d), g.id(d)
			g.puts(client, "settled", 1)
			stream, err := pb.NewLeaseClient(client.ActiveConnection()).LeaseKeepAlive(g.ctx)
			if err != nil {
				t.Fatal(err)
			}
			for n := range int64(burst) {
				_ = stream.Send(&pb.LeaseKeepAliveRequest{ID: n % (leases + 3)}) // Recv tells
			}
			for n := range int64(burst) {
				r, err := stream.Recv()
				if err != nil || r.ID != n%(leases+3) || r.TTL != ttls[r.ID] || r.Header.MemberId != member {
					t.Fatalf("answer %d through %s while %s leads: %v, %v", n, d.Name, leader.Name, r, err)
				}
			}
		}
	}
}
