package trial

import (
	"context"
	"fmt"
	"strings"
	"sync/atomic"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/resolver"
	"google.golang.org/grpc/resolver/manual"

	"sluice/bench/process"
	"sluice/tests/outage/internal/schedule"
	"sluice/tests/outage/internal/verdict"
)

// staleAfter is how soon after its acknowledgement a write must be visible to a serializable read.
const staleAfter = time.Second

// startBalancedClients adds the clients that have the endpoints of all voters.
func (t *trial) startBalancedClients(ctx context.Context) error {
	var urls []string
	for _, m := range t.members[:voters] {
		urls = append(urls, m.Client)
	}
	if t.scenario.Events[0].Target == schedule.Follower {
		urls[0], urls[1] = urls[1], urls[0] // pick_first tries the faulty member first
	}
	stock, err := t.connectAll(urls)
	if err != nil {
		return err
	}
	rotating, err := dialPlain("round_robin", urls)
	if err != nil {
		return err
	}
	t.cleanups = append(t.cleanups, rotating.Close)
	anyMember := &member{Daemon: &process.Daemon{Name: verdict.AnyMember}}
	roundRobin, pickFirst, requireLeader := t.putsAndGets(), t.putsAndGets(), t.putsAndGets()
	t.repeat(ctx, "round_robin", anyMember, 0, func(ctx context.Context) error {
		return roundRobin(ctx, pb.NewKVClient(rotating))
	})
	t.repeat(ctx, "pick_first", anyMember, period/4, func(ctx context.Context) error {
		conn, err := dialPlain("pick_first", urls) // an old connection would stay with a healthy member
		if err != nil {
			return err
		}
		defer func() { _ = conn.Close() }() // the call has returned
		return pickFirst(ctx, pb.NewKVClient(conn))
	})
	t.repeat(ctx, "WithRequireLeader", anyMember, period/2, func(ctx context.Context) error {
		return requireLeader(clientv3.WithRequireLeader(ctx), clientv3.RetryKVClient(stock))
	})
	t.repeat(ctx, "serializable read", anyMember, period*3/4, func(ctx context.Context) error {
		want := t.settled.Load()
		response, err := stock.Get(ctx, writtenKey, clientv3.WithSerializable(), clientv3.WithKeysOnly())
		if err == nil && response.Header.Revision < want {
			return fmt.Errorf("at revision %d, want %d", response.Header.Revision, want)
		}
		return err
	})
	return nil
}

// dialPlain returns a connection with only gRPC's own balancing and retries, as clients in other languages have.
func dialPlain(policy string, urls []string) (*grpc.ClientConn, error) {
	var state resolver.State
	for _, url := range urls {
		state.Addresses = append(state.Addresses, resolver.Address{Addr: strings.TrimPrefix(url, "http://")})
	}
	endpoints := manual.NewBuilderWithScheme("members")
	endpoints.InitialState(state)
	return grpc.NewClient("members:///", grpc.WithResolvers(endpoints), reconnectPromptly(),
		grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithDefaultServiceConfig(fmt.Sprintf(`{"loadBalancingPolicy":%q}`, policy)))
}

// putsAndGets returns a call that alternates between the two. It only gets while writes have to be spaced out.
func (t *trial) putsAndGets() func(context.Context, pb.KVClient) error {
	var calls atomic.Int64
	key := []byte("balanced")
	return func(ctx context.Context, kv pb.KVClient) (err error) {
		if calls.Add(1)%2 == 0 && time.Duration(t.writePause.Load()) < period {
			_, err = kv.Put(ctx, &pb.PutRequest{Key: key})
		} else {
			_, err = kv.Range(ctx, &pb.RangeRequest{Key: key})
		}
		return err
	}
}
