package scenarios

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"sluice/tests/testkit"
	"sluice/tests/testkit/bubble"
	"sluice/tests/testkit/longtest"
	"sluice/tests/testkit/wait"
)

// overwriter writes a fixed set of keys in turn, and compacts as it goes.
type overwriter struct {
	t            *testing.T
	client       *clientv3.Client
	keys         int
	value        string
	compactBytes int

	puts, written, compacted int
}

// write puts about that many bytes.
func (w *overwriter) write(bytes int) {
	for end := w.written + bytes; w.written < end; {
		var ops []clientv3.Op
		for range min(100, 1+(256<<10)/len(w.value)) {
			ops = append(ops, clientv3.OpPut(fmt.Sprintf("%06d", w.puts%w.keys), w.value))
			w.puts, w.written = w.puts+1, w.written+len(w.value)+20
		}
		response, err := w.client.Txn(w.t.Context()).Then(ops...).Commit()
		testkit.Check(w.t, err)
		if w.written-w.compacted >= w.compactBytes {
			_, err = w.client.Compact(w.t.Context(), response.Header.Revision, clientv3.WithCompactPhysical())
			testkit.Check(w.t, err)
			w.compacted = w.written
		}
	}
}

// A follower that has missed as much of the log as is kept, with compactions, needs no larger file than its peers. No
// call fails under a quota of 1.5 times their files, and no snapshot is sent.
func TestReturningFollowerStaysWithinTheQuota(t *testing.T) {
	for _, valueBytes := range []int{100, 100_000} {
		for _, absence := range longtest.Pick([]string{"stopped"}, []string{"stopped", "partitioned"}) {
			t.Run(fmt.Sprint(valueBytes, " bytes, ", absence), func(t *testing.T) {
				dir := t.TempDir()
				bubble.Test(t, func(t *testing.T) {
					c := startQuiet(t, dir, quietPlan())
					defer c.close()
					returnUnderQuota(t, c, valueBytes, absence == "stopped")
				})
			})
		}
	}
}

func returnUnderQuota(t *testing.T, c *cluster, valueBytes int, stopped bool) {
	const dataBytes = 4 << 20
	leader, absent := c.leader(), c.follower()
	w := &overwriter{
		t: t, client: c.clientOf(leader), keys: dataBytes / (valueBytes + 20), value: strings.Repeat("v", valueBytes),
		compactBytes: dataBytes / 2,
	}
	w.write(2 * dataBytes)
	c.stop(absent)
	peerBytes, _, _ := leader.process().DBSize()
	absent.cfg.QuotaBytes = peerBytes * 3 / 2
	if !stopped {
		c.up()
		c.net.Isolate(absent.id())
	}
	w.write(int(peerBytes+c.plan.segment) * 9 / 10)

	c.net.Heal()
	if stopped {
		c.start(absent)
	}
	testkit.Check(t, c.err)
	for range 30 {
		w.write(1)
		wait.Advance(100 * time.Millisecond)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
	defer cancel()
	through := c.clientOf(absent)
	_, err := through.Put(ctx, "k", "v")
	testkit.Check(t, err)

	total, _, quota := absent.process().DBSize()
	t.Logf("the file has %d KiB, and the leader's had %d", total>>10, peerBytes>>10)
	if alarms := absent.process().Tables().Alarms; total >= quota || len(alarms) > 0 {
		t.Errorf("%d bytes under a quota of %d; alarms: %v", total, quota, alarms)
	}
	if absent.snapshots.Load() > 0 {
		t.Error("the follower got a snapshot")
	}
	testkit.Check(t, c.sameHashes())
}

// Raft delivers the entries since the last snapshot again. They write nothing, so they must not wait for the
// compaction.
func TestRestartDuringACompactionDoesNotWaitForIt(t *testing.T) {
	dir, p := t.TempDir(), quietPlan()
	p.members = 1
	bubble.Test(t, func(t *testing.T) {
		c := newCluster(t, dir, p)
		defer c.close()
		m := c.all()[0]
		m.cfg.CompactionRecordsMax, m.cfg.CompactionPause = 1, time.Minute
		c.up()
		w := &overwriter{t: t, client: c.clientOf(m), keys: 4, value: strings.Repeat("v", 100_000), compactBytes: 1 << 30}
		w.write(6 << 20)
		got, err := w.client.Get(t.Context(), "k")
		testkit.Check(t, err)
		_, err = w.client.Compact(t.Context(), got.Header.Revision)
		testkit.Check(t, err)
		c.stop(m)
		c.up()
		testkit.Check(t, c.err)
		wait.Advance(5 * time.Second)
		if _, inUse, _ := m.process().DBSize(); inUse < 5<<20 {
			t.Errorf("only %d bytes are in use: the compaction has ended before the member served", inUse)
		}
	})
}
