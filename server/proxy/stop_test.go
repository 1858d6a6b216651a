package proxy

import (
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc/codes"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/status"

	"sluice/server/rpc/electionpb"
	"sluice/server/rpc/lockpb"
	"sluice/tests/testkit/wait"
)

func TestDisconnectEndsForwardedCallsThatAreOpenEnded(t *testing.T) {
	p, address := startProxy(t, startMember(t), nil)
	conn, name := dial(t, address), []byte("name")
	elections := electionpb.NewElectionClient(conn)
	_, err := elections.Campaign(patient(t), &electionpb.CampaignRequest{Name: name})
	if err != nil {
		t.Fatal(err)
	}
	observe, err := elections.Observe(patient(t), &electionpb.LeaderRequest{Name: name})
	if err != nil {
		t.Fatal(err)
	}
	health, err := healthpb.NewHealthClient(conn).Watch(patient(t), &healthpb.HealthCheckRequest{})
	if err != nil {
		t.Fatal(err)
	}
	_, observeErr := observe.Recv()
	_, healthErr := health.Recv()
	if observeErr != nil || healthErr != nil {
		t.Fatal(observeErr, healthErr)
	}

	p.disconnect(patient(t)) // stop has a time limit, which would hide a failure
	_, observeErr = observe.Recv()
	_, healthErr = health.Recv()
	if status.Code(observeErr) != codes.Unavailable || status.Code(healthErr) != codes.Unavailable {
		t.Errorf("the streams ended with %v and %v", observeErr, healthErr)
	}
}

func TestDisconnectWaitsForARecentLockRequest(t *testing.T) {
	member := startMember(t)
	p, address := startProxy(t, member, nil)
	conn, direct := dial(t, address), lockpb.NewLockClient(dial(t, member))
	locks, name := lockpb.NewLockClient(conn), []byte("name")
	held, err := locks.Lock(patient(t), &lockpb.LockRequest{Name: name})
	if err != nil {
		t.Fatal(err)
	}
	outcome := make(chan error, 1)
	go func() {
		_, err := locks.Lock(patient(t), &lockpb.LockRequest{Name: name})
		outcome <- err
	}()
	wait.For(t, "the second request's key", func() bool {
		r, err := pb.NewKVClient(conn).Range(patient(t), &pb.RangeRequest{Key: name, RangeEnd: []byte("namf")})
		return err == nil && r.Count == 2
	})
	time.AfterFunc(time.Second, func() { _, _ = direct.Unlock(t.Context(), &lockpb.UnlockRequest{Key: held.Key}) })
	p.disconnect(patient(t))
	if err := <-outcome; err != nil {
		t.Errorf("the request was cut off: %v", err)
	}
}
