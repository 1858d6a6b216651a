package member

import (
	"context"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/raft/v3/raftpb"

	"sluice/stages/propose"
	"sluice/stages/wire"
	"sluice/tests/testkit/bubble"
	"sluice/tests/testkit/wait"
)

var copySeeds = flag.Int("copy-seeds", 0, "how many seeds TestCopiesOfDifferentMomentsNeverServeDifferentData runs")

// copies is a cluster whose members go back to copies of their directories, as from volume snapshots.
type copies struct {
	*cluster
	snapshots atomic.Int64 // sent by any member
	written   int          // makes each value unique
	failures  []error      // of the members that have stopped by themselves
}

type snapshotCounter struct {
	Network
	count *atomic.Int64
}

func (n snapshotCounter) Send(to uint64, msgs []*raftpb.Message) []*raftpb.Message {
	for _, m := range msgs {
		if m.GetType() == raftpb.MsgSnap {
			n.count.Add(1)
		}
	}
	return n.Network.Send(to, msgs)
}

func withCopies(t *testing.T, n int, test func(c *copies)) {
	dir := t.TempDir()
	bubble.Test(t, func(t *testing.T) {
		c := &copies{}
		c.cluster = newTestCluster(t, dir, n, Mailboxes{}, func(cfg *Config) {
			connect := cfg.Network
			cfg.SegmentBytes = 128 << 10
			cfg.Network = func(n NetworkConfig) (Network, error) {
				outer, err := connect(n)
				return snapshotCounter{outer, &c.snapshots}, err
			}
		})
		c.startAll()
		defer c.stopAll()
		defer c.reap()
		test(c)
	})
}

func (c *copies) copyDir(from, to string) {
	if err := os.RemoveAll(to); err != nil {
		c.t.Fatal(err)
	}
	if err := os.CopyFS(to, os.DirFS(from)); err != nil {
		c.t.Fatal(err)
	}
}

func (c *copies) take(members ...int) {
	wait.Advance(time.Second)
	synctest.Wait()
	for _, i := range members {
		c.copyDir(c.configs[i].DataDir, c.configs[i].DataDir+".copy")
	}
}

func (c *copies) goBack() {
	for i, m := range c.members {
		if m != nil {
			c.kill(i)
		}
	}
	for _, cfg := range c.configs {
		c.copyDir(cfg.DataDir+".copy", cfg.DataDir)
	}
}

func (c *copies) elect() {
	next := c.members[c.followers()[0]].MemberID()
	if err := c.members[c.leader()].MoveLeader(c.t.Context(), next); err != nil {
		c.t.Fatal(err)
	}
}

func (c *copies) puts(member, n int) {
	for range n {
		c.written++
		put(c.t, c.members[member], "key", fmt.Sprint(c.written))
	}
}

// reap forgets the members that have stopped by themselves.
func (c *copies) reap() {
	for i, m := range c.members {
		if m != nil && m.Err() != nil {
			c.members[i] = nil
			c.reachable.Delete(c.configs[i].AdvertisePeerURLs[0])
			c.failures = append(c.failures, m.Stop(context.Background()))
			c.cancels[i]()
		}
	}
}

// serving returns the members that would take a linearizable call.
func (c *copies) serving() (list []int) {
	c.reap()
	for i, m := range c.members {
		if m == nil {
			continue
		}
		select {
		case <-m.Ready():
			if m.Fenced() == nil {
				list = append(list, i)
			}
		default:
		}
	}
	return list
}

// watch lets time pass, and compares the linearizable state of the serving members whenever they change.
func (c *copies) watch(d time.Duration) {
	before := ""
	for end := time.Now().Add(d); time.Now().Before(end); wait.Advance(20 * time.Millisecond) {
		if now := fmt.Sprint(c.serving()); now != before {
			before = now
			c.compare()
		}
	}
	c.compare()
}

func (c *copies) compare() {
	states := map[string][]int{}
	for _, i := range c.serving() {
		ctx, cancel := context.WithTimeout(c.t.Context(), 10*time.Second)
		err := c.members[i].Barrier(ctx, nil)
		cancel()
		if err == nil && c.members[i].Fenced() == nil {
			view := c.members[i].View()
			state := fmt.Sprintf("%d leases, %+v", view.Leases.Len(), hashOf(c.t, c.members[i]))
			view.Release()
			states[state] = append(states[state], i)
		}
	}
	if len(states) > 1 {
		c.t.Fatalf("the members give different linearizable results: %v", states)
	}
}

// cause returns what the members say about why they do not serve.
func (c *copies) cause() string {
	text := fmt.Sprint(c.failures)
	for _, m := range c.members {
		if m != nil {
			marker, _ := m.fence.Marker()
			text += marker.Detail
		}
	}
	return text
}

func TestMemberWithALaterCopyServesNothingAndSaysWhy(t *testing.T) {
	for _, elections := range []int{0, 1, 3} {
		for _, writes := range []int{5, 28, 60} {
			t.Run(fmt.Sprintf("%d elections, %d writes", elections, writes), func(t *testing.T) {
				t.Parallel()
				withCopies(t, 3, func(c *copies) {
					c.take(0, 1)
					for range elections {
						c.elect()
					}
					c.puts(2, 30)
					c.take(2)
					c.goBack()
					c.start(0)
					c.start(1)
					c.ready(0)
					c.ready(1)
					c.puts(0, writes)
					c.start(2)
					c.watch(20 * time.Second)
					if serving := fmt.Sprint(c.serving()); serving != "[0 1]" {
						c.t.Fatalf("the members %s serve, want the two that have started first: %s", serving, c.cause())
					}
					c.puts(1, 1)
					if !strings.Contains(c.cause(), "copies of different moments") {
						c.t.Errorf("the member does not name the cause: %s", c.cause())
					}
					if n := c.snapshots.Load(); n > 1 {
						c.t.Errorf("%d snapshots were sent", n)
					}
				})
			})
		}
	}
}

// change makes up to most random changes through a serving member. Some leave the revision as it is.
func (c *copies) change(random *rand.Rand, most int) {
	for range random.IntN(most + 1) {
		serving := c.serving()
		if len(serving) == 0 {
			return
		}
		c.written++
		key, r := fmt.Append(nil, random.IntN(3)), &wire.Request{}
		switch random.IntN(6) {
		case 0:
			r.DeleteRange = &wire.DeleteRangeRequest{Key: key}
		case 1:
			r.Other = &pb.InternalRaftRequest{LeaseGrant: &pb.LeaseGrantRequest{ID: int64(c.written), TTL: 3600}}
		default:
			r.Put = &wire.PutRequest{Key: key, Value: fmt.Append(nil, c.written)}
		}
		ctx, cancel := context.WithTimeout(c.t.Context(), 10*time.Second)
		_, err := c.members[serving[random.IntN(len(serving))]].Propose(ctx, r, propose.Client)
		cancel()
		if err != nil {
			c.t.Fatalf("a write through a serving member failed: %v: %s", err, c.cause())
		}
	}
}
