//go:build integration || long

package chaos

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"

	"sluice/bench/process"
	"sluice/server/rpc/electionpb"
	"sluice/server/rpc/lockpb"
	"sluice/tests/testkit"
	"sluice/tests/testkit/need"
)

// route is one way to reach the Lock and Election services.
type route struct {
	kind string // gRPC, JSON, proxy, Unix socket or gateway
	// hidesCancellation is set if a member can act on a request whose cancellation has reached its machine.
	hidesCancellation bool
	call              func(ctx context.Context, method string, request, response proto.Message) error
}

// grpcRoute calls a member or a proxy, and reconnects promptly.
func grpcRoute(t *testing.T, kind string, d *process.Daemon) route {
	return targetRoute(t, kind, strings.TrimPrefix(d.Client, "http://"))
}

func targetRoute(t *testing.T, kind, target string) route {
	conn, err := grpc.NewClient(target,
		grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithConnectParams(grpc.ConnectParams{
			Backoff:           backoff.Config{BaseDelay: 50 * time.Millisecond, Multiplier: 1, MaxDelay: time.Second},
			MinConnectTimeout: 10 * time.Second,
		}))
	testkit.Check(t, err)
	t.Cleanup(func() { _ = conn.Close() })
	return route{kind: kind, call: func(ctx context.Context, method string, request, response proto.Message) error {
		return conn.Invoke(ctx, method, request, response)
	}}
}

// unixRoute makes a member listen on a Unix socket too. Call it before the member starts.
func unixRoute(t *testing.T, d *process.Daemon) route {
	socket := "unix://" + filepath.Join(testkit.ShortDir(t), "client")
	d.Extra = append(slices.Clip(d.Extra), "--listen-client-urls="+d.Client+","+socket)
	r := targetRoute(t, "Unix socket", socket)
	r.hidesCancellation = true
	return r
}

// startGateway starts sluice gateway, and returns a route for each member's share of its connections.
func startGateway(t *testing.T, c *process.Cluster) (gateway *process.Daemon, routes []route) {
	address := need.Address(t)
	gateway = process.Command(c.Members[0].Program, []string{
		"gateway", "start", "--listen-addr=" + address, "--endpoints=" + strings.Join(c.Endpoints(), ","),
		"--retry-delay=1s",
	}, "http://"+address)
	testkit.Start(t, gateway)
	for range c.Members {
		r := targetRoute(t, "gateway", address)
		r.hidesCancellation = true
		routes = append(routes, r)
	}
	return gateway, routes
}

var jsonPaths = map[string]string{
	lockpb.Lock_Lock_FullMethodName:             "/v3/lock/lock",
	lockpb.Lock_Unlock_FullMethodName:           "/v3/lock/unlock",
	electionpb.Election_Campaign_FullMethodName: "/v3/election/campaign",
	electionpb.Election_Resign_FullMethodName:   "/v3/election/resign",
}

// jsonRoute calls a member over HTTP/1.1. The member learns of a timeout only when the connection closes.
func jsonRoute(t *testing.T, d *process.Daemon) route {
	client := &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: 100}}
	t.Cleanup(client.CloseIdleConnections)
	return route{kind: "JSON", call: func(ctx context.Context, method string, request, response proto.Message) error {
		body, err := protojson.Marshal(request)
		if err != nil {
			return err
		}
		post, err := http.NewRequestWithContext(ctx, http.MethodPost, d.Client+jsonPaths[method], bytes.NewReader(body))
		if err != nil {
			return err
		}
		r, err := client.Do(post)
		if err != nil {
			return err
		}
		defer func() { _ = r.Body.Close() }()
		body, err = io.ReadAll(r.Body)
		if err != nil {
			return err
		}
		if r.StatusCode != http.StatusOK {
			return fmt.Errorf("%s: %s", r.Status, body)
		}
		return protojson.Unmarshal(body, response)
	}}
}

// queueService is the Lock or the Election service. Of a lock's LeaderKey, only Key is set.
type queueService struct {
	name    string
	acquire func(ctx context.Context, r route, name string, lease int64) (*electionpb.LeaderKey, error)
	release func(ctx context.Context, r route, held *electionpb.LeaderKey) error
}

var queueServices = []queueService{
	{
		name: "Lock",
		acquire: func(ctx context.Context, r route, name string, lease int64) (*electionpb.LeaderKey, error) {
			request, response := &lockpb.LockRequest{Name: []byte(name), Lease: lease}, new(lockpb.LockResponse)
			err := r.call(ctx, lockpb.Lock_Lock_FullMethodName, request, response)
			return &electionpb.LeaderKey{Key: response.Key}, err
		},
		release: func(ctx context.Context, r route, held *electionpb.LeaderKey) error {
			request := &lockpb.UnlockRequest{Key: held.Key}
			return r.call(ctx, lockpb.Lock_Unlock_FullMethodName, request, new(lockpb.UnlockResponse))
		},
	},
	{
		name: "Campaign",
		acquire: func(ctx context.Context, r route, name string, lease int64) (*electionpb.LeaderKey, error) {
			request := &electionpb.CampaignRequest{Name: []byte(name), Lease: lease, Value: []byte("candidate")}
			response := new(electionpb.CampaignResponse)
			err := r.call(ctx, electionpb.Election_Campaign_FullMethodName, request, response)
			return response.Leader, err
		},
		release: func(ctx context.Context, r route, held *electionpb.LeaderKey) error {
			request := &electionpb.ResignRequest{Leader: held}
			return r.call(ctx, electionpb.Election_Resign_FullMethodName, request, new(electionpb.ResignResponse))
		},
	},
}
