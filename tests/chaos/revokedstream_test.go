//go:build integration || long

package chaos

import (
	"context"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"sluice/tests/testkit"
	"sluice/tests/testkit/wait"
)

// Some clients ignore both a cancellation and an error line, so the stream itself must end.
func TestStreamEndsWhenItsLastWatcherIsRevoked(t *testing.T) {
	for _, transport := range []string{"native", "grpc-go"} {
		t.Run(transport, func(t *testing.T) {
			member := testkit.StartMember(t, "--transport="+transport, "--bcrypt-cost=4")
			proxy, err := member.GRPCProxy()
			testkit.Check(t, err)
			testkit.Start(t, proxy)
			root := connectAsRoot(t, member.Client)
			root.addUser("root", userPassword)
			root.addUser("app", userPassword)
			root.enableAuth("")
			for _, route := range []streamRoute{
				grpcStreams(t, "gRPC", member), grpcStreams(t, "the proxy", proxy),
				jsonStreams(t, member), websocketStreams(member),
			} {
				root.permit("app", guardedEnd, readWrite)
				wantStreamToEnd(t, route, func() { root.revokePermission("app") })
			}
		})
	}
}

// wantStreamToEnd opens a watch as the user app, and then calls revoke.
func wantStreamToEnd(t *testing.T, route streamRoute, revoke func()) {
	ctx, cancel := context.WithCancel(wait.Context(t))
	defer cancel()
	token, err := (&reader{user: &account{name: "app"}, route: route}).login(ctx)
	testkit.Check(t, err)
	receive, err := route.open(ctx, pb.Watch_Watch_FullMethodName, token, watchFrom(0))
	testkit.Check(t, err)
	response := new(pb.WatchResponse)
	testkit.Check(t, receive(response))
	if !response.Created || response.Canceled {
		t.Fatalf("over %s, the watch began with %v", route.name, response)
	}
	revoke()
	if receive(response) == nil {
		t.Errorf("over %s, the stream went on with %v", route.name, response)
		return
	}
	if receive(response) == nil || ctx.Err() != nil {
		t.Errorf("over %s, the stream stayed open after its error", route.name)
	}
}
