package operations

import (
	"context"
	"fmt"
	"os/exec"
	"strings"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"sluice/bench/process"
	"sluice/internal/testkit"
)

// stalledWatch watches a key from now on, and buffers little until its caller reads.
func stalledWatch(t *testing.T, d *process.Daemon, key string) pb.Watch_WatchClient {
	t.Helper()
	conn, err := grpc.NewClient(strings.TrimPrefix(d.Client, "http://"),
		grpc.WithTransportCredentials(insecure.NewCredentials()), grpc.WithStaticStreamWindowSize(64<<10))
	check(t, err)
	t.Cleanup(func() { check(t, conn.Close()) })
	stream, err := pb.NewWatchClient(conn).Watch(t.Context())
	check(t, err)
	create := &pb.WatchRequest_CreateRequest{CreateRequest: &pb.WatchCreateRequest{Key: []byte(key)}}
	check(t, stream.Send(&pb.WatchRequest{RequestUnion: create}))
	check(t, errOf(stream.Recv()))
	return stream
}

func TestQuotaModeCompactsEarlyAndSparesAWatcherOnAFollower(t *testing.T) {
	const quota = 48 << 20
	t.Parallel()
	c := newCluster(t, testkit.Sluice(t), testkit.Sluice(t))
	for _, d := range c.Members {
		d.Extra = append(d.Extra, "--auto-compaction-mode=quota", fmt.Sprint("--quota-backend-bytes=", quota))
	}
	check(t, c.Start(t.Context()))
	leader, follower := c.Members[0], c.Members[1]
	makeLeader(t, "", c, leader)
	client := connect(t, "", leader)
	percentInUse := func() int64 {
		status, err := client.Status(bounded(t), leader.Client)
		check(t, err)
		return 100 * status.DbSizeInUse / quota
	}
	puts := 0
	fillTo := func(percent int64) {
		for ; percentInUse() < percent && puts < quota/len(fillValue)*int(percent)/100; puts++ {
			check(t, errOf(client.Put(bounded(t), "k", fillValue)))
		}
	}

	stream := stalledWatch(t, follower, "k")
	fillTo(5)
	patiently.Metric(t, follower, "etcd_debugging_mvcc_watcher_total", 1)
	fillTo(72)
	patiently.Log(t, leader, "compacting early because the quota is near", 1)
	for events := 0; events < puts; {
		response, err := stream.Recv()
		if check(t, err); response.Canceled {
			t.Fatalf("the watch was cancelled after %d of %d events: %v", events, puts, response)
		}
		events += len(response.Events)
	}
	eventually(t, func(context.Context) error {
		if percent := percentInUse(); percent >= 70 {
			return fmt.Errorf("%d%% of the quota is in use", percent)
		}
		return nil
	})
	eventually(t, func(ctx context.Context) error {
		out, _ := exec.CommandContext(ctx, testkit.Sluice(t), "status", "--endpoint", follower.Client).CombinedOutput()
		if !strings.Contains(string(out), leader.Name+" has compacted early") {
			return fmt.Errorf("the status lacks the finding:\n%s", out)
		}
		return nil
	})
	if strings.Contains(follower.Log(), "compacting early") {
		t.Error("a follower has compacted")
	}
}
