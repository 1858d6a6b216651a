//go:build integration || long

package scenarios

import (
	"context"
	"slices"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"

	"sluice/tests/testkit"
	"sluice/tests/testkit/bubble"
	"sluice/tests/testkit/wait"
)

// roundTrips returns how many round trips the median of a few calls takes, to the nearest half.
func roundTrips(t *testing.T, call func(ctx context.Context) error) float64 {
	t.Helper()
	var times []time.Duration
	for range 5 {
		time.Sleep(230 * time.Millisecond)
		began := time.Now()
		testkit.Check(t, call(wait.Context(t)))
		times = append(times, time.Since(began))
	}
	slices.Sort(times)
	return float64(times[2].Round(farRoundTrip/2)) / float64(farRoundTrip)
}

// watchKey returns a stream with one watcher. The watches of etcd's client would stop virtual time.
func watchKey(t *testing.T, client *clientv3.Client, key string) pb.Watch_WatchClient {
	stream, err := pb.NewWatchClient(client.ActiveConnection()).Watch(wait.Context(t))
	testkit.Check(t, err)
	create := &pb.WatchRequest_CreateRequest{CreateRequest: &pb.WatchCreateRequest{Key: []byte(key)}}
	testkit.Check(t, stream.Send(&pb.WatchRequest{RequestUnion: create}))
	testkit.Check(t, errOf(stream.Recv()))
	return stream
}

func TestRoundTripsOfCalls(t *testing.T) {
	type trips struct{ get, put, txn, grant, keys, event float64 }
	for name, c := range map[string]struct {
		members, through int
		stalled          []int // by position, the leader first
		want             trips // the event is that of a put through the leader
	}{
		"a follower":                         {3, 1, nil, trips{1, 1, 1, 2, 1, 0.5}},
		"the leader":                         {3, 0, nil, trips{1, 1, 1, 1, 0, 1}},
		"one of two":                         {2, 1, nil, trips{1, 1, 1, 2, 1, 0.5}},
		"one of five":                        {5, 1, nil, trips{2, 2, 2, 2, 1, 1.5}},
		"with a stalled disk":                {3, 1, []int{1}, trips{1, 2, 2, 2, 1, 1.5}},
		"beside a stalled disk":              {3, 1, []int{2}, trips{1, 1, 1, 2, 1, 0.5}},
		"under a leader with a stalled disk": {3, 1, []int{0}, trips{1, 2, 2, 2, 1, 1.5}},
	} {
		t.Run(name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				scene := startScene(t, farPlan(c.members))
				wait.Advance(3 * time.Second)
				members := scene.leaderFirst()
				leader, client := scene.client(members[0]), scene.client(members[c.through])
				for _, i := range c.stalled {
					defer members[i].Disk.Stall()()
				}
				lease, err := client.Grant(wait.Context(t), 100)
				testkit.Check(t, err)
				events := watchKey(t, client, "watched")
				got := trips{
					get:   roundTrips(t, func(ctx context.Context) error { return errOf(client.Get(ctx, "k")) }),
					put:   roundTrips(t, func(ctx context.Context) error { return errOf(client.Put(ctx, "k", "")) }),
					grant: roundTrips(t, func(ctx context.Context) error { return errOf(client.Grant(ctx, 100)) }),
					txn: roundTrips(t, func(ctx context.Context) error {
						return errOf(client.Txn(ctx).Then(clientv3.OpDelete("k")).Commit())
					}),
					keys: roundTrips(t, func(ctx context.Context) error {
						return errOf(client.TimeToLive(ctx, lease.ID, clientv3.WithAttachedKeys()))
					}),
					event: roundTrips(t, func(ctx context.Context) error {
						go func() { _, _ = leader.Put(ctx, "watched", "") }() // without its event, the test times out
						return errOf(events.Recv())
					}),
				}
				if got != c.want {
					t.Errorf("round trips: got %+v, want %+v", got, c.want)
				}
			})
		})
	}
}
