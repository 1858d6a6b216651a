//go:build integration || long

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

// Raft delivers the entries since the last snapshot again. They write nothing, so they must not wait for the
// compaction.
func TestRestartDuringACompactionDoesNotWaitForIt(t *testing.T) {
	p := quietPlan("--compaction-batch-limit=1", "--compaction-sleep-interval=1m")
	p.members = 1
	bubble.Test(t, func(t *testing.T) {
		c := startScene(t, p)
		m := c.members[0]
		w := &overwriter{
			t: t, client: c.client(m), keys: 4, value: strings.Repeat("v", 100_000), compactBytes: 1 << 30,
		}
		w.write(6 << 20)
		got, err := w.client.Get(t.Context(), "k")
		testkit.Check(t, err)
		_, err = w.client.Compact(t.Context(), got.Header.Revision)
		testkit.Check(t, err)
		c.stop(m)
		c.up()
		wait.Advance(5 * time.Second)
		if inUse := c.status(m).DbSizeInUse; inUse < 5<<20 {
			t.Errorf("only %d bytes are in use: the compaction has ended before the member served", inUse)
		}
	})
}

// A follower that has missed as much of the log as is kept, with compactions, needs no larger file than its peers. No
// call fails under a quota of 1.5 times their files, and no snapshot is sent.
func TestReturningFollowerStaysWithinTheQuota(t *testing.T) {
	for _, valueBytes := range []int{100, 100_000} {
		for _, absence := range []string{"stopped", "partitioned"} {
			name := fmt.Sprint(valueBytes, " bytes, ", absence)
			if !longtest.Includes(name, "100000 bytes, stopped", "100 bytes, partitioned") {
				continue
			}
			t.Run(name, func(t *testing.T) {
				bubble.Test(t, func(t *testing.T) {
					returnUnderQuota(t, valueBytes, absence == "stopped")
				})
			})
		}
	}
}

func returnUnderQuota(t *testing.T, valueBytes int, stopped bool) {
	const dataBytes = 4 << 20
	p := quietPlan()
	c := startScene(t, p)
	leader, absent := c.leader(), c.follower()
	w := &overwriter{
		t: t, client: c.client(leader), keys: dataBytes / (valueBytes + 20), value: strings.Repeat("v", valueBytes),
		compactBytes: dataBytes / 2,
	}
	w.write(2 * dataBytes)
	c.checkNoSnapshot(absent)
	c.stop(absent)
	peerBytes := c.status(leader).DbSize
	quota := peerBytes * 3 / 2
	absent.flags = append(absent.flags, fmt.Sprint("--quota-backend-bytes=", quota))
	if !stopped {
		c.up()
		c.isolate(absent)
	}
	w.write(int(peerBytes+p.segmentBytes) * 9 / 10)

	c.heal()
	if stopped {
		absent.start()
	}
	for range 30 {
		w.write(1)
		wait.Advance(100 * time.Millisecond)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
	defer cancel()
	through := c.client(absent)
	_, err := through.Put(ctx, "k", "v")
	testkit.Check(t, err)

	status := c.status(absent)
	t.Logf("the file has %d KiB, and the leader's had %d", status.DbSize>>10, peerBytes>>10)
	alarms, err := through.AlarmList(ctx)
	testkit.Check(t, err)
	if status.DbSize >= quota || status.DbSizeQuota != quota || len(alarms.Alarms) > 0 {
		t.Errorf("%d bytes under a quota of %d; alarms: %v", status.DbSize, status.DbSizeQuota, alarms.Alarms)
	}
	c.checkNoSnapshot(absent)
	c.checkHashes()
}

// checkNoSnapshot fails if the current process of m has begun to receive a snapshot.
func (s *scene) checkNoSnapshot(m *member) {
	found := s.metrics(m)
	for _, outcome := range []string{"success", "failures", "inflights_total"} {
		if found.count("etcd_network_snapshot_receive_"+outcome, "") > 0 {
			s.t.Errorf("%s got a snapshot: %s", m.Name, outcome)
		}
	}
}
