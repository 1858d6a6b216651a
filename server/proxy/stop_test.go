package proxy

import (
	"testing"

	"google.golang.org/grpc/codes"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/status"

	"sluice/server/rpc/electionpb"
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
