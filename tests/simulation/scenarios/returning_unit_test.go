package scenarios

import (
	"fmt"
	"strings"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"sluice/tests/testkit"
	"sluice/tests/testkit/bubble"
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
