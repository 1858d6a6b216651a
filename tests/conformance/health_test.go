//go:build integration || long

package conformance

import (
	"context"
	"errors"
	"net/url"
	"sync"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"

	"sluice/bench/process"
	"sluice/tests/testkit"
	"sluice/tests/testkit/need"
)

// TestHealthFollowsLeader: with --health-needs-leader the gRPC health service of a member turns to NOT_SERVING when
// the majority is gone, and back once there is a leader again; without the flag it stays.
func TestHealthFollowsLeader(t *testing.T) {
	t.Parallel()
	own := testkit.Sluice(t)
	ctx := within(t, time.Minute)
	c := describe(t, []string{own, own, own}, false)
	flagged, bare, third := c.Members[0], c.Members[1], c.Members[2]
	flagged.Extra = append(flagged.Extra, "--health-needs-leader")
	if err := c.Start(ctx); err != nil {
		t.Fatal(err)
	}
	health := watchHealth(ctx, t, flagged)
	awaitHealth(t, health, healthpb.HealthCheckResponse_SERVING)
	bare.Kill()
	third.Kill()
	awaitHealth(t, health, healthpb.HealthCheckResponse_NOT_SERVING)
	for _, d := range []*process.Daemon{bare, third} {
		if err := d.Spawn(); err != nil {
			t.Fatal(err)
		}
	}
	awaitHealth(t, health, healthpb.HealthCheckResponse_SERVING)

	if err := c.Await(ctx); err != nil {
		t.Fatal(err)
	}
	plain := watchHealth(ctx, t, bare)
	awaitHealth(t, plain, healthpb.HealthCheckResponse_SERVING)
	flagged.Kill()
	third.Kill()
	quiet := make(chan error, 1)
	go func() {
		r, err := plain.Recv()
		if err == nil {
			err = errors.New(r.Status.String())
		}
		quiet <- err
	}()
	select {
	case err := <-quiet:
		t.Errorf("health of a member without the flag: %v", err)
	case <-time.After(3 * time.Second):
	}
}

// watchHealth watches the gRPC health of one member.
func watchHealth(
	ctx context.Context, t *testing.T, d *process.Daemon,
) grpc.ServerStreamingClient[healthpb.HealthCheckResponse] {
	t.Helper()
	u, err := url.Parse(d.Client)
	if err != nil {
		t.Fatal(err)
	}
	conn, err := grpc.NewClient(u.Host, grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	w, err := healthpb.NewHealthClient(conn).Watch(ctx, &healthpb.HealthCheckRequest{})
	if err != nil {
		t.Fatal(err)
	}
	return w
}

// awaitHealth wants the next word of w to be the status.
func awaitHealth(
	t *testing.T, w grpc.ServerStreamingClient[healthpb.HealthCheckResponse], want healthpb.HealthCheckResponse_ServingStatus,
) {
	t.Helper()
	if r, err := w.Recv(); err != nil || r.Status != want {
		t.Fatalf("health %v %v, want %v", r, err, want)
	}
}

// TestHealthOfStalledDisk: a leader whose disk stalls hands over, and with the flag its gRPC health turns to
// NOT_SERVING until the disk is back. What the others acknowledge meanwhile is there afterwards on all.
func TestHealthOfStalledDisk(t *testing.T) {
	t.Parallel()
	g := form(t, 3, false, "--health-needs-leader", "--disk-stall-max=300ms")
	leader, other := g.leader(), g.follower()
	health := watchHealth(g.ctx, t, leader)
	awaitHealth(t, health, healthpb.HealthCheckResponse_SERVING)
	c := g.client(other)
	end, err := leader.StallSyncs(g.ctx, 3*time.Second)
	if errors.Is(err, process.ErrCannotDelay) {
		need.SkipMissing(t, err)
	}
	if err != nil {
		t.Fatal(err)
	}
	end = sync.OnceFunc(end)
	defer end()
	g.until("a write", func() error { // the first one meets the stall, or waits for the next leader
		ctx, cancel := context.WithTimeout(g.ctx, time.Second)
		defer cancel()
		_, err := c.Put(ctx, "k", "first")
		return err
	})
	awaitHealth(t, health, healthpb.HealthCheckResponse_NOT_SERVING)
	g.until("another leads", func() error {
		if now, err := g.Leader(g.ctx); err != nil || now == leader {
			return errors.New("the stalled member leads")
		}
		return nil
	})
	if _, err := c.Put(g.ctx, "k", "second"); err != nil {
		t.Errorf("a write while the old leader's disk stalls: %v", err)
	}
	end()
	awaitHealth(t, health, healthpb.HealthCheckResponse_SERVING)
	sameHashes(g.ctx, t, g.Cluster)
}
