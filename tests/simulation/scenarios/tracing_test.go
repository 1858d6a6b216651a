//go:build integration || long

package scenarios

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"

	"sluice/tests/testkit/bubble"
	"sluice/tests/testkit/longtest"
	"sluice/tests/testkit/traces"
)

var (
	seedsFlag = flag.Int("seeds", longtest.Pick(1, 6), "seeds of TestTracesAreWholeOrMarkedAndCountedExactly")
	seedFlag  = flag.Uint64("seed", 1, "first seed")
)

func (s *scene) any(rng *rand.Rand) *member { return s.members[rng.IntN(len(s.members))] }

func pause(rng *rand.Rand, most time.Duration) { time.Sleep(time.Duration(rng.Int64N(int64(most)))) }

// tracingFaults each last for up to three seconds. A member that is cut off with a stalled disk stands for a paused
// one.
var tracingFaults = []func(c *tracedScene, rng *rand.Rand){
	func(c *tracedScene, rng *rand.Rand) { c.any(rng).Disk.SetLatency(time.Duration(rng.IntN(500e6))) },
	func(c *tracedScene, rng *rand.Rand) { c.any(rng).Disk.SetLatency(time.Duration(rng.Int64N(7e9))) },
	func(c *tracedScene, _ *rand.Rand) { c.isolate(c.leader()) },
	func(c *tracedScene, rng *rand.Rand) {
		m := c.any(rng)
		m.Disk.SetLatency(2 * time.Second)
		c.isolate(m)
	},
	func(c *tracedScene, rng *rand.Rand) { c.collector.set(time.Duration(rng.Int64N(4e9)), false) },
	func(c *tracedScene, _ *rand.Rand) { c.collector.set(0, true) },
}

// tracedLoad is what the clients of a generated load have seen.
type tracedLoad struct{ calls, slow atomic.Int64 }

func (l *tracedLoad) run(ctx context.Context, conn *grpc.ClientConn, rng *rand.Rand) {
	kv, key := pb.NewKVClient(conn), []byte("key")
	for ctx.Err() == nil {
		call, cancel := context.WithTimeout(context.Background(), time.Duration(300+rng.IntN(2000))*time.Millisecond)
		began := time.Now()
		switch rng.IntN(6) { // whatever the outcome, the call must be accounted for
		case 0, 1:
			_, _ = kv.Range(call, &pb.RangeRequest{Key: key, Serializable: rng.IntN(4) == 0})
		case 2:
			_, _ = kv.DeleteRange(call, &pb.DeleteRangeRequest{Key: key})
		case 3:
			_, _ = pb.NewLeaseClient(conn).LeaseGrant(call, &pb.LeaseGrantRequest{TTL: 3600})
		default:
			_, _ = kv.Put(call, &pb.PutRequest{Key: key, Value: make([]byte, rng.IntN(2000))})
		}
		l.calls.Add(1)
		if time.Since(began) > slowAbove {
			l.slow.Add(1)
		}
		cancel()
		pause(rng, 200*time.Millisecond)
	}
}

// The seed chooses the members, mailboxes, clients, limits and faults. The collector fails only with even seeds.
func TestTracesAreWholeOrMarkedAndCountedExactly(t *testing.T) {
	for seed := *seedFlag; seed < *seedFlag+uint64(*seedsFlag); seed++ {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) { runTracedLoad(t, seed) })
		})
	}
}

func drawTracedPlan(seed uint64, rng *rand.Rand) plan {
	p := tracedPlan(3+2*rng.IntN(2), samplingFlag(sampleAll))
	p.delay, p.segmentBytes = time.Duration(500+rng.IntN(1500))*time.Microsecond, 16<<10+rng.Int64N(1<<20)
	set := func(name string, values ...any) { // to one of the values, where nil is the default
		if value := values[rng.IntN(len(values))]; value != nil {
			p.flags = append(p.flags, fmt.Sprint("--", name, "=", value))
		}
	}
	set("snapshot-count", 20+rng.IntN(500))
	set("snapshot-catchup-entries", 5+rng.IntN(300))
	for _, mailbox := range strings.Fields("propose system replicate persist apply watch expire backend") {
		set("mailbox-"+mailbox, 1, 1+rng.IntN(16), nil)
	}
	set("raft-log-bytes", nil, "4KiB", "64KiB")
	set("raft-unsynced-bytes", []string{"2KiB", "16MiB", "16MiB", "0"}[seed%4])
	set("disk-stall-max", []string{"0s", "1s", "1s"}[seed%3])
	set("trace-spans-per-second", 400, 10_000_000)
	set("trace-span-queue", nil, 1000)
	set("memory-limit", "64MiB", nil) // the least, which leaves about 1 MiB for the queue of traces
	return p
}

func runTracedLoad(t *testing.T, seed uint64) {
	rng := rand.New(rand.NewPCG(seed, 4))
	c := startTraced(t, drawTracedPlan(seed, rng))
	var load tracedLoad
	var clients sync.WaitGroup
	ctx, stop := context.WithCancel(t.Context())
	for n := range 4 + rng.Uint64N(longtest.Pick[uint64](1, 16)) {
		conn := c.connect(c.any(rng))
		clients.Go(func() { load.run(ctx, conn, rand.New(rand.NewPCG(seed, n))) })
	}
	for range 4 {
		tracingFaults[rng.IntN(len(tracingFaults)-int(seed%2))](c, rng)
		pause(rng, 3*time.Second)
		for _, m := range c.members {
			c.checkMemory(m)
			m.Disk.SetLatency(time.Millisecond)
		}
		c.heal()
		c.collector.set(0, false)
		pause(rng, time.Second)
	}
	stop()
	clients.Wait()
	time.Sleep(20 * time.Second)
	c.checkTraces(&load)
}

// checkMemory allows tracing its queue, which is half of its budget, and 16 ring buffers.
func (c *tracedScene) checkMemory(m *member) {
	found := c.metrics(m)
	used := found.count("sluice_memory_used_bytes", "tracing")
	queueBytes := found.count("sluice_memory_budget_bytes", "tracing") / 2
	if used == 0 || used > queueBytes+16*ringBytes {
		c.t.Errorf("tracing holds %d bytes on %s, with a queue of %d", used, m.Name, queueBytes)
	}
}

func (c *tracedScene) checkTraces(load *tracedLoad) {
	count := c.totals().count
	const requests, dropped = "sluice_trace_requests_total", "sluice_trace_dropped_total"
	// A failed export takes parts of traces with it, and a member whose queue is nearly full drops its parts. No other
	// member can know that, so such traces are only counted.
	lostParts := count(dropped, "collector") + count(dropped, "span_queue") - count(requests, "span_queue")
	roots, broken := 0, 0
	for _, trace := range c.collector.requests() {
		if slices.ContainsFunc(trace, func(s traces.Span) bool { return s.Attributes["rpc.method"] != "" }) {
			roots++
		}
		if err := c.wholeOrMarked(trace); err != nil {
			broken++
			if broken > lostParts || !errors.Is(err, errPartLost) {
				c.t.Fatalf("%v, with %d parts counted as lost:\n%v", err, lostParts, trace)
			}
		}
	}
	c.t.Logf("%d calls, %d slow, %d exported, %d incomplete", load.calls.Load(), load.slow.Load(), roots, broken)
	if all, exported := count(requests, ""), count(requests, "exported"); all != int(load.calls.Load()) ||
		exported != roots || roots == 0 {
		c.t.Errorf("the members counted %d calls, and %d as exported", all, exported)
	}
	if slow := count("sluice_slow_requests_total", ""); slow != int(load.slow.Load()) {
		c.t.Errorf("the members counted %d slow calls", slow)
	}
	if n := count(dropped, "fault"); n > 0 {
		c.t.Errorf("%d traces could not be built", n)
	}
}

var errPartLost = errors.New("a part is neither there nor marked")

func (c *tracedScene) wholeOrMarked(trace traces.Trace) error {
	root, roots := trace.Root()
	if roots != 1 || root.Attributes["rpc.method"] == "" {
		return fmt.Errorf("%w: a span has no parent", errPartLost)
	}
	if err := trace.Check(); err != nil {
		return err
	}
	switch a := root.Attributes; {
	case root.Failed && root.Took() > 0 && !slices.ContainsFunc(trace, traces.Span.Unfinished):
		return errors.New("no span says where the request stuck")
	case root.Failed || a["raft.index"] == "" && a["raft.read_index"] == "":
		return nil // it may not have left this member
	}
	for _, m := range c.members {
		if !slices.ContainsFunc(trace, func(s traces.Span) bool {
			return s.Member == m.Name || strings.Contains(s.Attributes["sluice.missing"], m.Name)
		}) {
			return fmt.Errorf("%w: that of %s", errPartLost, m.Name)
		}
	}
	return nil
}

func TestASlowSyncShowsOnItsMemberAndOnTheCriticalPath(t *testing.T) {
	const leader, follower, other, ample = 0, 1, 2, 16 << 20
	for name, c := range map[string]struct {
		through  int
		slow     []int
		delay    time.Duration // the client waits for 900 ms
		critical bool
		unsynced int64
	}{
		"the serving leader":           {leader, []int{leader}, 450 * time.Millisecond, false, ample},
		"the serving follower":         {follower, []int{follower}, 2 * time.Second, false, ample},
		"a stalled serving follower":   {follower, []int{follower}, 20 * time.Second, false, ample},
		"a leader that waits":          {leader, []int{leader}, 450 * time.Millisecond, true, 0},
		"a leader beyond its limit":    {leader, []int{leader}, 450 * time.Millisecond, true, 1},
		"both followers":               {leader, []int{follower, other}, 450 * time.Millisecond, true, ample},
		"all but the serving follower": {follower, []int{leader, other}, 450 * time.Millisecond, true, ample},
		"a follower outside a quorum":  {leader, []int{other}, 2 * time.Second, false, ample},
		"a stalled follower":           {leader, []int{other}, 20 * time.Second, false, ample},
		"a timeout on the leader":      {leader, []int{leader}, 1500 * time.Millisecond, true, 0},
		"a timeout in a stall":         {follower, []int{follower}, 20 * time.Second, true, 0},
		"a timeout of the quorum":      {leader, []int{follower, other}, 20 * time.Second, true, ample},
	} {
		for _, samples := range []int{sampleAll, 0} {
			if samples == 0 && !c.critical {
				continue // the request is fast, and has no trace
			}
			if !longtest.Includes(name, "the serving leader", "a timeout of the quorum") {
				continue
			}
			t.Run(fmt.Sprint(name, "/", samples), func(t *testing.T) {
				p := tracedPlan(3, samplingFlag(samples), fmt.Sprint("--raft-unsynced-bytes=", c.unsynced))
				bubble.Test(t, func(t *testing.T) {
					scene := startTraced(t, p)
					members := scene.leaderFirst()
					var slow []string
					for _, i := range c.slow {
						members[i].Disk.SetLatency(c.delay)
						slow = append(slow, members[i].Name)
					}
					checkSlowSync(t, scene.tracePut(members[c.through]), slow, c.delay, c.critical)
				})
			})
		}
	}
}

// tracePut puts a key, ends the disks' delays and returns the only trace.
func (c *tracedScene) tracePut(through *member) traces.Trace {
	ctx, cancel := context.WithCancel(c.t.Context())
	time.AfterFunc(900*time.Millisecond, cancel)
	_, _ = pb.NewKVClient(c.connect(through)).Put(ctx, &pb.PutRequest{Key: []byte("key")}) // the trace has the outcome
	<-ctx.Done()
	for _, m := range c.members {
		m.Disk.SetLatency(0)
	}
	time.Sleep(20 * time.Second)
	all := c.collector.requests()
	if len(all) != 1 {
		c.t.Fatalf("%d traces: %v", len(all), all)
	}
	return all[0]
}

func checkSlowSync(t *testing.T, trace traces.Trace, slow []string, delay time.Duration, critical bool) {
	root, _ := trace.Root()
	path, onPath := trace.CriticalPath(), time.Duration(0)
	for _, member := range slow {
		sync, visible := trace.Longest(member, "fsync"), 5*time.Second
		if member == root.Member && critical {
			visible = root.Took()
		}
		if sync.Took() < min(delay, visible)*9/10 || sync.Unfinished() != (delay > visible) {
			t.Errorf("fsync on %s took %v, unfinished %t", member, sync.Took(), sync.Unfinished())
		}
		onPath += path[sync.ID]
	}
	verdict := trace.Longest(root.Member, "put").Attributes
	blamed := verdict["sluice.blame"] == "fsync" && slices.Contains(slow, verdict["sluice.where"])
	if critical && (!blamed || onPath < root.Took()*9/10 || root.Failed != (delay > time.Second)) {
		t.Errorf("%v of the critical path are in the sync; failed %t, verdict %v", onPath, root.Failed, verdict)
	}
	if !critical && (onPath > 0 || root.Failed || root.Took() > delay/2) {
		t.Errorf("the call took %v, of which %v are in the sync; failed %t", root.Took(), onPath, root.Failed)
	}
	if err := trace.Check(); err != nil || t.Failed() {
		t.Errorf("shape: %v\n%v", err, trace)
	}
}
