//go:build long

package observe

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"sluice/bench/process"
	"sluice/internal/gates"
	"sluice/tests/testkit/need"
	"sluice/tests/testkit/wait"
)

const traceAll = "--distributed-tracing-sampling-rate=1000000"

func samples(t *testing.T, d *process.Daemon) map[string]float64 {
	t.Helper()
	all, err := d.Scrape(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	return all
}

// repeat calls request until end is called. Each caller has its own client, because flight-bytes exempts a lone one.
func repeat(t *testing.T, d *process.Daemon, callers int, request func(context.Context, clientv3.KV)) (end func()) {
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	for range callers {
		client, err := d.Connect()
		if err != nil {
			t.Error(err)
			break
		}
		t.Cleanup(func() { _ = client.Close() })
		running.Go(func() {
			for ctx.Err() == nil {
				request(ctx, client)
			}
		})
	}
	return func() {
		cancel()
		running.Wait()
	}
}

func (r *receiver) awaitSpans(t *testing.T, d *process.Daemon, names ...string) {
	t.Helper()
	for _, name := range names {
		r.await(t, "the span "+name, func(_ string, spans []span) bool { return has(spans, d.Name, name) })
	}
}

func TestWritesThatQueueUnderAMemoryLimitAreMeasured(t *testing.T) {
	c := startFaulty(t, false, []string{"--memory-limit=300MiB", traceAll}, nil)
	leader, followers := c.roles()
	value := strings.Repeat("v", 100_000)
	const gate = `{gate="` + gates.RunningWrites + `"}`

	stop(t, followers...) // no write ends, so the queue does not move
	var latencies atomic.Int64
	put := func(ctx context.Context, client clientv3.KV) {
		began := time.Now()
		_, _ = client.Put(ctx, "k", value) // a failure has a latency too
		latencies.Add(int64(time.Since(began)))
	}
	// All writes use one connection, because those of another would pass the queue.
	shared := c.clients[leader.Name]
	endBurst := repeat(t, leader, 1, func(ctx context.Context, _ clientv3.KV) {
		var callers sync.WaitGroup
		for range 250 {
			callers.Go(func() { put(ctx, shared) })
		}
		callers.Wait()
	})
	defer endBurst()
	wait.For(t, "queued writes", func() bool { return samples(t, leader)["sluice_gate_waiting"+gate] > 0 })
	end := repeat(t, leader, 1, func(ctx context.Context, _ clientv3.KV) {
		ctx, cancel := context.WithTimeout(ctx, 300*time.Millisecond)
		defer cancel()
		put(ctx, shared)
	})
	defer end()
	c.receiver.await(t, "a slow write that timed out in the queue", func(_ string, spans []span) bool {
		return slices.ContainsFunc(spans, func(s span) bool { return s.attributes["sluice.kept"] == "slow" }) &&
			slices.ContainsFunc(spans, func(s span) bool {
				return s.name == gates.RunningWrites && s.attributes["sluice.unfinished"] == "(true)"
			})
	})
	end()
	resume(t, followers...)
	c.receiver.await(t, "a write that left the queue", func(_ string, spans []span) bool {
		return has(spans, leader.Name, gates.RunningWrites) && has(spans, leader.Name, "queue")
	})
	endBurst()
	wait.For(t, "an empty queue", func() bool { return samples(t, leader)["sluice_gate_waiting"+gate] == 0 })

	all := samples(t, leader)
	queued, seen := all["sluice_gate_wait_seconds_total"+gate], 0.0
	for series, v := range all {
		if strings.HasPrefix(series, "sluice_request_seconds_sum") {
			seen += v
		}
	}
	part := all[fmt.Sprintf(`sluice_request_part_seconds_total{part=%q,state="waiting"}`, gates.RunningWrites)]
	t.Logf("clients waited %v; the member saw %.1fs, and %.1fs in the queue", time.Duration(latencies.Load()), seen, queued)
	if queued == 0 || seen < queued || part == 0 {
		t.Errorf("the queue is missing from the metrics; its part has %.1fs", part)
	}
}

func TestGatesShowOnTheMemberThatIsHeld(t *testing.T) {
	c := startFaulty(t, false, []string{traceAll}, func(p *process.Cluster) {
		slow := p.Members[0]
		slow.Extra = append(slow.Extra, "--mailbox-persist=1", "--flight-bytes=1KiB", "--mailbox-propose=1",
			"--memory-limit=300MiB", "--admission-shares=prefix=quota/:keys-max=1")
		if err := slow.DelaySyncs(t.Context(), 20*time.Millisecond); errors.Is(err, process.ErrCannotDelay) {
			need.SkipMissing(t, err)
		} else if err != nil {
			t.Fatal(err)
		}
	})
	slow, leader := c.Members[0], c.Members[1]
	c.lead(leader)
	if _, err := c.clients[slow.Name].Put(t.Context(), "large", strings.Repeat("v", 1<<20)); err != nil {
		t.Fatal(err)
	}
	put := clientv3.OpPut("k", strings.Repeat("v", 2000))
	for _, load := range []struct {
		through *process.Daemon
		callers int
		ops     []clientv3.Op
		spans   []string
	}{
		{leader, 1, []clientv3.Op{put}, []string{"mailbox-persist"}},
		{slow, 8, []clientv3.Op{put}, []string{"flight-bytes", "mailbox-propose"}},
		{slow, 4, []clientv3.Op{clientv3.OpPut("quota/k", ""), clientv3.OpDelete("quota/k")}, []string{gates.PrefixQuota}},
		{slow, 8, []clientv3.Op{
			clientv3.OpTxn(nil, []clientv3.Op{put}, slices.Repeat([]clientv3.Op{clientv3.OpGet("large")}, 20)),
		}, []string{gates.WriteResponses}},
	} {
		end := repeat(t, load.through, load.callers, func(ctx context.Context, client clientv3.KV) {
			for _, op := range load.ops {
				_, _ = client.Do(ctx, op) // only the spans matter
			}
		})
		c.receiver.awaitSpans(t, slow, load.spans...)
		end()
	}
}
