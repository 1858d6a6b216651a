//go:build long

package operations

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/resolver"
	"google.golang.org/grpc/resolver/manual"
	"google.golang.org/grpc/status"

	"sluice/bench/process"
	"sluice/tests/testkit"
	"sluice/tests/testkit/wait"
)

// dialBalanced returns a plain gRPC client of all members, which repeats no call itself.
func dialBalanced(t *testing.T, c *process.Cluster, policy string) pb.KVClient {
	t.Helper()
	var state resolver.State
	for _, url := range c.Endpoints() {
		state.Addresses = append(state.Addresses, resolver.Address{Addr: strings.TrimPrefix(url, "http://")})
	}
	members := manual.NewBuilderWithScheme("members")
	members.InitialState(state)
	conn, err := grpc.NewClient("members:///", grpc.WithResolvers(members),
		grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithDefaultServiceConfig(fmt.Sprintf(`{"loadBalancingConfig": [{%q: {}}]}`, policy)))
	testkit.Check(t, err)
	t.Cleanup(func() { _ = conn.Close() })
	return pb.NewKVClient(conn)
}

func TestMemberThatCannotJoinFailsNoCallOfClientsWithOtherEndpoints(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	c := testkit.StartCluster(t, testkit.Spec{Size: 3, Links: true})
	cut := c.Members[0]
	testkit.Check(t, cut.Stop())
	c.Links.Isolate(cut.Name)
	id, err := c.ID(ctx, cut)
	testkit.Check(t, err)
	c.Links.Name(id, cut.Name)
	testkit.Check(t, cut.Spawn())
	wait := testkit.Wait{Limit: time.Minute, Pause: 50 * time.Millisecond}
	wait.Log(t, cut, "no quorum since the restart", 1)
	alone := pb.NewKVClient(testkit.Connect(t, cut).ActiveConnection())
	stale := &pb.RangeRequest{Key: []byte("k"), Serializable: true}
	wait.Until(t, func(ctx context.Context) error {
		ctx, cancel := context.WithTimeout(ctx, 200*time.Millisecond)
		defer cancel()
		if _, err := alone.Range(ctx, stale); err == nil {
			return fmt.Errorf("%s has not noticed that the others serve", cut.Name)
		}
		return nil
	})

	for _, policy := range []string{"pick_first", "round_robin"} {
		kv := dialBalanced(t, c, policy)
		for i := range 30 {
			if _, err := kv.Put(ctx, &pb.PutRequest{Key: []byte("k")}); err != nil {
				t.Fatalf("%s: put %d: %v", policy, i, err)
			}
			if _, err := kv.Range(ctx, &pb.RangeRequest{Key: []byte("k")}); err != nil {
				t.Fatalf("%s: get %d: %v", policy, i, err)
			}
		}
	}
	all := testkit.Connect(t, c)
	for range 12 {
		_, err := all.Put(clientv3.WithRequireLeader(ctx), "k", "v")
		testkit.Check(t, err)
	}
	for range 12 {
		if r, err := all.Get(ctx, "k", clientv3.WithSerializable()); err != nil || len(r.Kvs) == 0 {
			t.Fatalf("serializable read: %v, %v", r, err)
		}
	}
	if _, err := all.Status(ctx, cut.Client); err != nil {
		t.Errorf("status: %v", err)
	}
	wait.Log(t, cut, `"reason":"diverted"`, 1)

	c.Members[1].Kill()
	c.Members[2].Kill()
	wait.Until(t, func(ctx context.Context) error { // without a quorum anywhere, its data can be read again
		_, err := alone.Range(ctx, stale)
		return err
	})
}

func TestWatchesWithAPasswordAvoidAMemberThatCannotJoin(t *testing.T) {
	t.Parallel()
	c := testkit.StartCluster(t, testkit.Spec{Size: 3, Links: true, Flags: []string{"--bcrypt-cost=4"}})
	cut := c.Members[0]
	id, err := c.ID(wait.Context(t), cut)
	testkit.Check(t, err)
	enableAuth(t, cut)
	testkit.Check(t, cut.Stop())
	c.Links.Isolate(cut.Name)
	c.Links.Name(id, cut.Name)
	testkit.Check(t, cut.Spawn())
	alone := pb.NewAuthClient(dialOnce(t, cut))
	awaitLogin := func(refused bool) {
		wait.Until(t, func(ctx context.Context) error {
			ctx = metadata.AppendToOutgoingContext(ctx, "client-api-version", "3.7")
			_, err := alone.Authenticate(ctx, &pb.AuthenticateRequest{Name: "root", Password: password})
			if !refused {
				return err
			} else if !strings.Contains(fmt.Sprint(err), "no connection available") {
				return fmt.Errorf("the login was not refused: %v", err)
			}
			return nil
		})
	}
	awaitLogin(true)
	client := connect(t, "root", cut, c.Members[1])
	for i := range 8 {
		watcher := clientv3.NewWatcher(client)
		if r := <-watcher.Watch(wait.Context(t), "k", clientv3.WithCreatedNotify()); !r.Created || r.Err() != nil {
			t.Fatalf("watch %d: %+v", i, r)
		}
		_ = watcher.Close()
	}
	_, err = client.UserAdd(wait.Context(t), "newcomer", password)
	testkit.Check(t, err)
	for range 4 { // long enough for these to look like the attempts of one client
		ctx := metadata.AppendToOutgoingContext(wait.Context(t), "client-api-version", "3.7")
		_, err := alone.Authenticate(ctx, &pb.AuthenticateRequest{Name: "newcomer", Password: password})
		if status.Code(err) != codes.Unavailable {
			t.Fatalf("a user that only the others know was not sent to them: %v", err)
		}
		time.Sleep(200 * time.Millisecond)
	}
	wait.Until(t, func(ctx context.Context) error { // a loaded machine can miss etcdctl's dial timeout
		out, err := testkit.Etcdctl(ctx, cut, "--user=root:wrong", "endpoint", "status")
		if text := fmt.Sprint(out, err); !strings.Contains(text, "invalid user ID or password") {
			return fmt.Errorf("the wrong password was not named: %s", text)
		}
		return nil
	})
	c.Members[1].Kill()
	c.Members[2].Kill()
	awaitLogin(false) // for the rescue commands
}
