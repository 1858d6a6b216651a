//go:build integration || long

package scenarios

import (
	"context"
	"errors"
	"io"
	"slices"
	"sync"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"

	"sluice/tests/testkit"
	"sluice/tests/testkit/bubble"
	"sluice/tests/testkit/simtcp"
	"sluice/tests/testkit/traces"
	"sluice/tests/testkit/wait"
)

const farRoundTrip = 60 * time.Millisecond

func farPlan(members int) plan {
	return plan{members: members, delay: farRoundTrip / 2, sync: time.Millisecond, segmentBytes: 1 << 20}
}

func errOf[T any](_ T, err error) error { return err }

// A read that covered announced entries would wait for the followers' disks.
func TestReadsDoNotWaitForFollowersWithSlowerDisks(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		p := farPlan(3)
		p.delay = time.Millisecond
		scene := startScene(t, p)
		members := scene.leaderFirst()
		for _, m := range members[1:] {
			m.Disk.SetLatency(20 * time.Millisecond)
		}
		writer := scene.client(members[0])
		ctx, stop := context.WithCancel(t.Context())
		var writes sync.WaitGroup
		writes.Go(func() {
			for errOf(writer.Put(ctx, "k", "")) == nil {
			}
		})
		wait.Advance(time.Second)
		for _, m := range members {
			client := scene.client(m)
			for range 10 {
				began := time.Now()
				testkit.Check(t, errOf(client.Get(ctx, "k")))
				if took := time.Since(began); took > 4*p.delay {
					t.Errorf("a get through %s takes %v", m.Name, took)
				}
			}
		}
		stop()
		writes.Wait()
	})
}

func TestALeaderWhoseFollowersStoreNothingGivesASnapshotAndTakesBackups(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		p := farPlan(3)
		p.flags = []string{"--backup-dir=" + t.TempDir(), "--backup-interval=20s"}
		scene := startScene(t, p)
		wait.Advance(3 * time.Second)
		members := scene.leaderFirst()
		defer members[1].Disk.Stall()()
		defer members[2].Disk.Stall()()
		leader := scene.client(members[0])
		for _, call := range []clientv3.Op{clientv3.OpPut("k", ""), clientv3.OpGet("k")} {
			if errOf(leader.Do(testkit.Timeout(t, time.Second), call)) == nil {
				t.Fatal("a call has not waited for the followers")
			}
		}
		snapshot, err := leader.Snapshot(wait.Context(t))
		testkit.Check(t, err)
		testkit.Check(t, errors.Join(errOf(io.Copy(io.Discard, snapshot)), snapshot.Close()))
		const lastBackup = "sluice_backup_last_success_timestamp_seconds"
		before := scene.metrics(members[0]).count(lastBackup, "")
		wait.Advance(time.Minute)
		if now := scene.metrics(members[0]).count(lastBackup, ""); now == before {
			t.Error("the leader has taken no backup")
		}
	})
}

// The follower commits a put by itself and dies, and the leader needs its acknowledgement to commit anything more.
func TestAFollowerReturnsWithALaterCommitThanItsLeader(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		p := farPlan(3)
		p.flags = []string{"--election-timeout=5000"}
		scene := startScene(t, p)
		wait.Advance(3 * time.Second)
		members := scene.leaderFirst()
		leader, follower := members[0], members[1]
		client, term := scene.client(leader), scene.status(leader).RaftTerm
		members[2].kill()
		release := scene.net.Impair(follower.Addr, leader.Addr, simtcp.Fault{Hold: true})
		done := make(chan error)
		go func() { done <- errOf(client.Put(wait.Context(t), "k", "")) }()
		wait.Advance(500 * time.Millisecond)
		if ahead, behind := scene.status(follower).RaftIndex, scene.status(leader).RaftIndex; ahead <= behind {
			t.Fatalf("the follower has committed entry %d, and the leader %d", ahead, behind)
		}
		follower.kill()
		scene.net.Reset(follower.Addr, leader.Addr)
		release()
		follower.start()
		testkit.Check(t, <-done)
		scene.up()
		if now := scene.status(leader).RaftTerm; now != term {
			t.Errorf("the put has needed an election: term %d follows %d", now, term)
		}
	})
}

func startTracedFar(t *testing.T) *tracedScene {
	p := tracedPlan(3, samplingFlag(sampleAll))
	p.delay = farRoundTrip / 2
	return startTraced(t, p)
}

// Both followers commit the entry as soon as they have synced it, but a put waits for only one of them.
func TestTheCriticalPathOfAnAnnouncedPutHasOneSync(t *testing.T) {
	for through, name := range []string{"the leader", "a follower"} {
		t.Run(name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				scene := startTracedFar(t)
				members := scene.leaderFirst()
				members[2].Disk.SetLatency(10 * time.Millisecond)
				trace := scene.tracePut(members[through])
				root, _ := trace.Root()
				path := trace.CriticalPath()
				for i, m := range members {
					if got := path[trace.Longest(m.Name, "fsync").ID]; (got > 0) != (i == 1) {
						t.Errorf("%v of the path are in the sync of %s", got, m.Name)
					}
				}
				if err := trace.Check(); err != nil || t.Failed() || time.Duration(root.End-root.Start) > farRoundTrip*11/10 {
					t.Errorf("shape: %v\n%v", err, trace)
				}
			})
		})
	}
}

func TestTheTraceOfAFollowersReadHasOnlyTheLeadersResponse(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		scene := startTracedFar(t)
		members := scene.leaderFirst()
		testkit.Check(t, errOf(scene.client(members[1]).Get(wait.Context(t), "k")))
		wait.Advance(20 * time.Second)
		trace := slices.Concat(scene.collector.requests()...)
		others := slices.DeleteFunc(slices.Clone(trace), func(s traces.Span) bool {
			return s.Member == members[1].Name && s.Attributes["sluice.missing"] == ""
		})
		if len(others) != 1 || others[0].Name != "leader" || others[0].Member != members[0].Name || trace.Check() != nil {
			t.Errorf("shape: %v\n%v", trace.Check(), trace)
		}
	})
}

// No follower can sync a put that the leader has announced, so a read waits for it.
func TestAReadThatWaitsForSlowDisksDoesNotBlameTheNetwork(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		scene := startTracedFar(t)
		members := scene.leaderFirst()
		for _, m := range members[1:] {
			m.Disk.SetLatency(600 * time.Millisecond)
		}
		leader, follower := scene.client(members[0]), scene.client(members[1])
		var calls sync.WaitGroup
		calls.Go(func() { testkit.Check(t, errOf(leader.Put(wait.Context(t), "k", ""))) })
		wait.Advance(10 * time.Millisecond)
		for _, client := range []*clientv3.Client{leader, follower} {
			calls.Go(func() { testkit.Check(t, errOf(client.Get(wait.Context(t), "k"))) })
		}
		calls.Wait()
		wait.Advance(20 * time.Second)
		requests := scene.collector.requests()
		for _, trace := range requests {
			root, _ := trace.Root()
			if blame := root.Attributes["sluice.blame"]; len(requests) != 3 || blame != "fsync" && blame != "quorum" {
				t.Errorf("one of %d traces blames %q:\n%v", len(requests), blame, trace)
			}
		}
	})
}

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
