//go:build long

package clients

import (
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"sluice/tests/testkit"
	"sluice/tests/testkit/pki"
	"sluice/tests/testkit/wait"
)

// The manual recommends a check of /readyz. Published configurations for etcd also check /version.
func TestBalancerAvoidsAMemberThatCannotServe(t *testing.T) {
	t.Parallel()
	s := &suite{ca: pki.NewCA(t, "peers")}
	s.startCluster(t)
	d := s.cluster.Members[0]
	testkit.Check(t, d.Stop())
	s.spawnWithForeignCertificate(t, d)

	for _, page := range []string{"readyz", "version"} {
		t.Run(page, func(t *testing.T) {
			config := strings.ReplaceAll(haproxyConfig(t, haproxyHTTP), "GET /readyz", "GET /"+page)
			h := startHAProxy(t, config, s.cluster.Members)
			wait.For(t, "HAProxy to take "+d.Name+" out", func() bool {
				return strings.Contains(h.read(t, "stderr"), "json/m1 is DOWN")
			})
			for _, call := range slices.Repeat([]string{"put", "range"}, 6) {
				url := "http://" + h.address + "/v3/kv/" + call
				_, err := request(wait.Context(t), http.MethodPost, url, `{"key": "aw=="}`, nil)
				testkit.Check(t, err)
			}
		})
	}
	mustNotHaveExited(t, d)
}

// The balancer's idle timeout is above --grpc-keepalive-interval, but below the default --grpc-keepalive-timeout.
func TestPingsKeepAQuietWatchOpenThroughABalancer(t *testing.T) {
	t.Parallel()
	const idleTimeout = 10 * time.Second
	cluster := state{flags: []string{"--grpc-keepalive-interval=1s"}}.start(t)
	config := strings.ReplaceAll(haproxyConfig(t, haproxyTCP), " 1h", " "+idleTimeout.String())
	client := connect(t, access{endpoints: []string{startHAProxy(t, config, cluster.Members).address}})
	// Unlike the client's own watch, a bare stream is not resumed.
	stream, err := pb.NewWatchClient(client.ActiveConnection()).Watch(wait.Context(t))
	testkit.Check(t, err)
	create := &pb.WatchRequest_CreateRequest{CreateRequest: &pb.WatchCreateRequest{Key: []byte("/key")}}
	testkit.Check(t, stream.Send(&pb.WatchRequest{RequestUnion: create}))
	_, err = stream.Recv()
	testkit.Check(t, err)

	time.Sleep(idleTimeout * 3 / 2)
	_, err = testkit.Connect(t, cluster).Put(wait.Context(t), "/key", "v")
	testkit.Check(t, err)
	if response, err := stream.Recv(); len(response.GetEvents()) != 1 {
		t.Fatalf("the quiet watch has delivered %v, want one event: %v", response, err)
	}
}
