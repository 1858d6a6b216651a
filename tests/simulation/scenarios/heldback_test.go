//go:build integration || long

package scenarios

import (
	"context"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"sluice/tests/testkit/bubble"
)

// A leader that has handed over cannot acknowledge its successor, which therefore sends it only 1 MiB.
func TestCallsThatTheLeaderHoldsBackAreBlamedOnTheStalledDisk(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		scene := startTraced(t, tracedPlan(3, "--trace-slow=200ms"))
		stalled := scene.leader()
		kv := pb.NewKVClient(scene.connect(stalled))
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
		stalled.Disk.SetLatency(15 * time.Second)
		first := put(1)
		<-time.After(3 * time.Second)
		if err := put(900_000); first != nil || err != nil || scene.leader() == stalled {
			t.Fatalf("puts before and after the handover: %v, %v; %s leads", first, err, scene.leader().Name)
		}
		putErr := put(900_000)
		readErr := within(func(ctx context.Context) error {
			_, err := kv.Range(ctx, &pb.RangeRequest{Key: []byte("key")})
			return err
		})
		stalled.Disk.SetLatency(0)
		<-time.After(30 * time.Second)
		slow := scene.collector.requests()
		if putErr == nil || readErr == nil || len(slow) != 2 {
			t.Fatalf("beyond 1 MiB, got the errors %v and %v, and %d traces", putErr, readErr, len(slow))
		}
		for _, trace := range slow {
			if root, _ := trace.Root(); root.Attributes["sluice.blame"] != "fsync" ||
				root.Attributes["sluice.where"] != stalled.Name {
				t.Errorf("want the verdict fsync on %s:\n%v", stalled.Name, trace)
			}
		}
	})
}
