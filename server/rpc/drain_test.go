package rpc

import (
	"bufio"
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"
	"google.golang.org/grpc/connectivity"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/metadata"

	"sluice/server/conn/transport"
	"sluice/server/rpc/electionpb"
)

// onEveryConnection runs a test for each server to which a gRPC connection can be dispatched.
func onEveryConnection(t *testing.T, test func(*testing.T, *testServer, *grpc.ClientConn)) {
	for _, kind := range []Transport{TransportNative, TransportGRPC} {
		options := func(c *Config, _ *transport.ListenConfig) {
			c.Transport, c.ElectionTimeout = kind, 20*time.Millisecond
		}
		t.Run(string(kind)+"/plaintext", func(t *testing.T) {
			s := newServer(t, options)
			test(t, s, s.dial(t))
		})
		t.Run(string(kind)+"/in-process", func(t *testing.T) {
			s := newServer(t, options)
			conn := noError(s.DialLocal())(t)
			t.Cleanup(func() { _ = conn.Close() })
			test(t, s, conn)
		})
		for _, protocols := range [][]string{{"h2"}, {"h2", "http/1.1"}} {
			t.Run(fmt.Sprint(kind, "/TLS", protocols), func(t *testing.T) {
				s, a := secureServer(t, options)
				secure := credentials.NewTLS(&tls.Config{RootCAs: a.pool, NextProtos: protocols})
				test(t, s, s.dial(t, grpc.WithTransportCredentials(secure)))
			})
		}
	}
}

// startShutdown starts a shutdown whose grace, and a call in flight, last until the test ends.
func startShutdown(t *testing.T, s *Server) {
	t.Cleanup(s.transport.Work.Begin().End)
	done := make(chan struct{})
	go func() {
		defer close(done)
		s.Shutdown(t.Context())
	}()
	t.Cleanup(func() { <-done })
}

// startDraining starts a shutdown, and returns when conn has received GOAWAY.
func startDraining(t *testing.T, s *testServer, conn *grpc.ClientConn) {
	t.Helper()
	startShutdown(t, s.Server)
	if !conn.WaitForStateChange(within(t), connectivity.Ready) {
		t.Fatal("no GOAWAY arrived")
	}
}

func watchOn(ctx context.Context, t *testing.T, conn *grpc.ClientConn, key []byte) *watcher {
	t.Helper()
	w := &watcher{t, noError(pb.NewWatchClient(conn).Watch(ctx))(t)}
	w.create(&pb.WatchCreateRequest{Key: key})
	w.next()
	return w
}

func TestOpenStreamsAreServedWhileTheServerDrains(t *testing.T) {
	onEveryConnection(t, func(t *testing.T, s *testServer, conn *grpc.ClientConn) {
		ctx, name := within(t), []byte("name")
		other := serveMember(t, s.m).dial(t)
		elections := electionpb.NewElectionClient(other)
		noError(pb.NewLeaseClient(other).LeaseGrant(ctx, &pb.LeaseGrantRequest{ID: 1, TTL: 60}))(t)
		leader := noError(elections.Campaign(ctx, &electionpb.CampaignRequest{Name: name, Lease: 1}))(t).Leader
		alive := noError(pb.NewLeaseClient(conn).LeaseKeepAlive(ctx))(t)
		observe := noError(electionpb.NewElectionClient(conn).Observe(ctx, &electionpb.LeaderRequest{Name: name}))(t)
		noError(observe.Recv())(t)
		watch := watchOn(ctx, t, conn, leader.Key)

		startDraining(t, s, conn)
		for i := range 20 {
			value := fmt.Sprint(i)
			noError(elections.Proclaim(ctx, &electionpb.ProclaimRequest{Leader: leader, Value: []byte(value)}))(t)
			if r := watch.next(); len(r.Events) != 1 || string(r.Events[0].Kv.Value) != value {
				t.Fatalf("the watch got %v, want the value %s", r, value)
			}
			if r := noError(observe.Recv())(t); string(r.Kv.Value) != value {
				t.Fatalf("the observer got %v, want the value %s", r, value)
			}
			noError(0, alive.Send(&pb.LeaseKeepAliveRequest{ID: 1}))(t)
			if r := noError(alive.Recv())(t); r.TTL <= 0 {
				t.Fatalf("the renewal got %v", r)
			}
		}
		if len(s.ended) > 0 {
			t.Error("Serve has returned while streams are open")
		}
	})
}

func TestLossOfTheLeaderEndsStreamsWhileTheServerDrains(t *testing.T) {
	onEveryConnection(t, func(t *testing.T, s *testServer, conn *grpc.ClientConn) {
		watch := watchOn(metadata.AppendToOutgoingContext(within(t), "hasleader", "true"), t, conn, []byte("a"))
		startDraining(t, s, conn)
		s.m.leader.Store(0)
		_, err := watch.Recv()
		expectStatus(t, "watch", err, rpctypes.ErrGRPCNoLeader)
	})
}

func TestFenceEndsStreamsWhileTheServerDrains(t *testing.T) {
	onEveryConnection(t, func(t *testing.T, s *testServer, conn *grpc.ClientConn) {
		watch := watchOn(within(t), t, conn, []byte("a"))
		startDraining(t, s, conn)
		s.m.raiseFence()
		_, err := watch.Recv()
		expectStatus(t, "watch", err, errFenced)
	})
}

// The JSON gateway calls the services only when it has read the request's body.
func TestHTTPRequestInFlightReachesTheServicesWhileTheServerDrains(t *testing.T) {
	for _, kind := range []Transport{TransportNative, TransportGRPC} {
		t.Run(string(kind), func(t *testing.T) {
			listen := transport.ListenConfig{Client: []url.URL{{Scheme: "http", Host: "127.0.0.1:0"}}}
			endpoints := noError(transport.Listen(t.Context(), listen))(t)
			s := &testServer{Server: New(Config{Transport: kind}, newTestMember(t))}
			s.address = endpoints[0].Addr().String()
			local := noError(s.DialLocal())(t)
			defer func() { _ = local.Close() }()
			entered := make(chan struct{})
			gateway := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				close(entered)
				key, _ := io.ReadAll(r.Body)
				if _, err := pb.NewKVClient(local).Put(r.Context(), &pb.PutRequest{Key: key}); err != nil {
					http.Error(w, err.Error(), http.StatusServiceUnavailable)
				}
			})
			go func() { _ = s.Serve(context.Background(), endpoints, gateway) }()
			c := noError(net.Dial("tcp", s.address))(t)
			defer func() { _ = c.Close() }()
			noError(io.WriteString(c, "POST / HTTP/1.1\r\nHost: h\r\nContent-Length: 1\r\n\r\n"))(t)
			<-entered
			conn := s.dial(t)
			watchOn(within(t), t, conn, []byte("a"))

			startDraining(t, s, conn)
			noError(io.WriteString(c, "a"))(t)
			response := noError(http.ReadResponse(bufio.NewReader(c), nil))(t)
			if body := noError(io.ReadAll(response.Body))(t); response.StatusCode != http.StatusOK {
				t.Errorf("%s: %s", response.Status, body)
			}
		})
	}
}

func TestStalledReaderIsResetWhileTheServerDrains(t *testing.T) {
	s := newServer(t, func(c *Config, _ *transport.ListenConfig) {
		c.Transport, c.ReadBudgetBytes, c.ReadStall = TransportNative, 1<<20, 300*time.Millisecond
	})
	fill(t, s, 9)
	c := stall(t, s)
	for ctx := within(t); ; time.Sleep(time.Millisecond) {
		if free, _, _ := s.budget.Usage(); free < 200<<10 {
			break
		}
		noError(0, ctx.Err())(t)
	}
	startShutdown(t, s.Server)
	for ctx := within(t); ; time.Sleep(time.Millisecond) {
		if free, _, _ := s.budget.Usage(); free == 1<<20 {
			break
		}
		noError(0, ctx.Err())(t)
	}
	_ = c.Close()
}
