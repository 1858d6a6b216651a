//go:build integration || long

package operations

import (
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"sluice/tests/testkit"
	"sluice/tests/testkit/pki"
)

// The stream is opened without etcd's client, which would hide an interruption by opening it again.
func TestWatchWithACertificateOutlastsAuthEnableUntilItIsRevoked(t *testing.T) {
	t.Parallel()
	ca := pki.NewCA(t, "ca")
	flags := append(testkit.TLSFlags(t, "--", ca, ca.Issue(t, "member")), "--client-cert-auth")
	d := testkit.Member(t, testkit.Sluice(t), flags...)
	d.Client, d.TLS = https(d.Client), ca.Issue(t, "app").TLS(ca)
	testkit.Start(t, d)
	stream, err := pb.NewWatchClient(dialOnce(t, d)).Watch(bounded(t))
	check(t, err)
	create := &pb.WatchRequest_CreateRequest{CreateRequest: &pb.WatchCreateRequest{Key: []byte("k")}}
	check(t, stream.Send(&pb.WatchRequest{RequestUnion: create}))
	check(t, errOf(stream.Recv()))

	enableAuth(t, d)
	root := connect(t, "root", d)
	check(t, errOf(root.Put(bounded(t), "k", "permitted")))
	r, err := stream.Recv()
	if len(r.GetEvents()) != 1 {
		t.Fatalf("got %v, %v, want the event", r, err)
	}
	check(t, errOf(root.UserRevokeRole(bounded(t), "app", "app")))
	check(t, errOf(root.Put(bounded(t), "k", "forbidden")))
	r, err = stream.Recv()
	if status.Code(err) != codes.Unavailable {
		t.Errorf("got %v, %v, want the stream to end with its last watcher", r, err)
	}
}
