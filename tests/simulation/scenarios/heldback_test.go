package scenarios

import (
	"context"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"sluice/tests/testkit/bubble"
	"sluice/tracing"
)

// A leader that has handed over cannot acknowledge its successor, which therefore sends it only 1 MiB.
func TestCallsThatTheLeaderHoldsBackAreBlamedOnTheStalledDisk(t *testing.T) {
	dir, p := t.TempDir(), newPlan(1)
	p.members, p.unsynced, p.logBytes, p.stallMax = 3, 16<<20, 0, time.Second
	bubble.Test(t, func(t *testing.T) {
		cluster := startTraced(t, dir, p, tracing.Config{Slow: 200 * time.Millisecond, Spans: 1000})
		stalled := cluster.leader()
		kv := pb.NewKVClient(cluster.connect(stalled))
		within := func(call func(context.Context) error) error {
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			return call(ctx)
		}
		put := func(bytes int) error {
			return within(func(ctx context.Context) error {
				_, err := kv.Put(ctx, &pb.PutRequest{Key: []byte("key"), Value: make([]byte, bytes)})
				return err
			})
		}
		stalled.disk.delay(15 * time.Second)
		first := put(1)
		<-time.After(3 * time.Second)
		if err := put(900_000); first != nil || err != nil || cluster.leader() == stalled {
			t.Fatalf("puts before and after the handover: %v, %v; %s leads", first, err, cluster.leader().name)
		}
		putErr := put(900_000)
		readErr := within(func(ctx context.Context) error {
			_, err := kv.Range(ctx, &pb.RangeRequest{Key: []byte("key")})
			return err
		})
		stalled.disk.delay(0)
		<-time.After(30 * time.Second)
		slow := cluster.collector.requests()
		if putErr == nil || readErr == nil || len(slow) != 2 {
			t.Fatalf("beyond 1 MiB, got the errors %v and %v, and %d traces", putErr, readErr, len(slow))
		}
		for _, trace := range slow {
			if root, _ := trace.Root(); root.Attributes["sluice.blame"] != "fsync" ||
				root.Attributes["sluice.where"] != stalled.name {
				t.Errorf("want the verdict fsync on %s:\n%v", stalled.name, trace)
			}
		}
	})
}
