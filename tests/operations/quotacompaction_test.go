//go:build long

package operations

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"strings"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"sluice/bench/process"
	"sluice/tests/testkit"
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
	for events := 0; events < puts; {
		response, err := stream.Recv()
		check(t, err)
		if response.Canceled {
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
		if !strings.Contains(string(out), " has compacted early") {
			return fmt.Errorf("the status lacks the finding:\n%s", out)
		}
		return nil
	})
}

const quotaMode = "--auto-compaction-mode=quota"

// putSlowly puts a value of the given size at most at the given rate.
func putSlowly(t *testing.T, client *clientv3.Client, key string, size, bytesPerSecond int) error {
	time.Sleep(time.Duration(size) * time.Second / time.Duration(bytesPerSecond))
	return errOf(client.Put(bounded(t), key, strings.Repeat("v", size)))
}

func TestQuotaModeKeepsLargeValuesFromGrowingAFragmentedFile(t *testing.T) {
	t.Parallel()
	const quota = 16 << 20
	d := testkit.StartMember(t, quotaMode, fmt.Sprint("--quota-backend-bytes=", quota))
	client := connect(t, "", d)
	for n := 0; !strings.Contains(d.Log(), "compacting early"); n++ {
		ops := []clientv3.Op{clientv3.OpPut(fmt.Sprint("live/", n), strings.Repeat("v", 900))}
		for i := range 49 {
			ops = append(ops, clientv3.OpPut(fmt.Sprint("updated/", i), strings.Repeat("v", 900)))
		}
		check(t, errOf(client.Txn(bounded(t)).Then(ops...).Commit()))
		time.Sleep(25 * time.Millisecond)
	}
	for range 60 {
		check(t, putSlowly(t, client, "large", 250_000, 750_000))
	}
}

func TestQuotaModeFollowsTheFullestVoter(t *testing.T) {
	t.Parallel()
	const quota = 16 << 20
	c := newCluster(t, testkit.Sluice(t), testkit.Sluice(t))
	for i, d := range c.Members {
		d.Extra = append(d.Extra, quotaMode, fmt.Sprint("--quota-backend-bytes=", 2*quota>>i))
	}
	check(t, c.Start(t.Context()))
	makeLeader(t, "", c, c.Members[0])
	client := connect(t, "", c.Members[0])
	for n := range 400 {
		check(t, putSlowly(t, client, fmt.Sprint(n%5), 60_000, 2_000_000))
	}
}

func TestQuotaModeCompactsOnlyOnceTheLiveDataIsDeleted(t *testing.T) {
	t.Parallel()
	d := testkit.StartMember(t, quotaMode, "--auto-defrag", fmt.Sprint("--quota-backend-bytes=", 4<<20))
	client := connect(t, "", d)
	var err error
	for n := 0; err == nil; n++ {
		err = putSlowly(t, client, fmt.Sprint("k", n), 30_000, 2_000_000)
	}
	if !errors.Is(err, rpctypes.ErrNoSpace) || strings.Contains(testkit.WholeLog(t, d), "compacting early") {
		t.Fatalf("got %v, want NOSPACE without a compaction:\n%s", err, d.Log())
	}
	check(t, errOf(client.Delete(bounded(t), "k", clientv3.WithPrefix())))
	patiently.Log(t, d, "compacting early", 1)
	eventually(t, func(ctx context.Context) error { return errOf(client.Put(ctx, "k", "v")) })
}
