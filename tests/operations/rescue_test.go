//go:build long

package operations

import (
	"context"
	"fmt"
	"strings"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc/metadata"

	"sluice/tests/testkit"
	"sluice/tests/testkit/wait"
)

func TestClientsWithAPasswordCostNoGoProgramItsHandshake(t *testing.T) {
	t.Parallel()
	c := testkit.StartCluster(t, testkit.Spec{Size: 3, Links: true, Flags: []string{"--bcrypt-cost=4"}})
	cut := c.Members[0]
	id, err := c.ID(wait.Context(t), cut)
	check(t, err)
	enableAuth(t, cut)
	check(t, cut.Stop())
	c.Links.Isolate(cut.Name)
	c.Links.Name(id, cut.Name)
	check(t, cut.Spawn())
	asGoClient := func(ctx context.Context) context.Context {
		return metadata.AppendToOutgoingContext(ctx, "client-api-version", "3.7", "token", "any")
	}
	alone := dialOnce(t, cut)
	wait.Until(t, func(ctx context.Context) error {
		_, err := pb.NewKVClient(alone).Range(asGoClient(ctx), &pb.RangeRequest{Key: []byte("k"), Serializable: true})
		if !strings.Contains(fmt.Sprint(err), "not reached a quorum") {
			return fmt.Errorf("%s has not noticed that the others serve: %w", cut.Name, err)
		}
		return nil
	})

	// With two endpoints in rotation, the sound member gets every login and the other every stream.
	client := connect(t, "root", cut, c.Members[1])
	lease, err := client.Grant(wait.Context(t), 600)
	check(t, err)
	for range 3 {
		check(t, errOf(client.KeepAliveOnce(wait.Context(t), lease.ID)))
		watcher := clientv3.NewWatcher(client)
		if r := <-watcher.Watch(wait.Context(t), "k", clientv3.WithCreatedNotify()); !r.Created || r.Err() != nil {
			t.Fatalf("watch: %+v", r)
		}
		_ = watcher.Close()
	}

	wait.Until(t, func(ctx context.Context) error { // a slow client may see only the reset of its stream
		stream, err := pb.NewWatchClient(alone).Watch(asGoClient(ctx))
		if err == nil {
			_, err = stream.Recv()
		}
		if !strings.Contains(fmt.Sprint(err), "not reached a quorum") {
			return fmt.Errorf("the refusal does not name its cause: %w", err)
		}
		return nil
	})
	_, _ = pb.NewMaintenanceClient(dialOnce(t, cut)).Status(asGoClient(wait.Context(t)), new(pb.StatusRequest))
	check(t, cut.Stop()) // completes the log
	if strings.Contains(cut.Log(), "refused the next connection") {
		t.Error("a handshake was refused, which could have been that of etcdctl")
	}
}
