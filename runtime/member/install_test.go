//go:build integration || long

package member

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"

	"sluice/runtime"
	"sluice/stages/persist/snap"
	"sluice/stages/replicate/peer"
	"sluice/tests/testkit/bubble"
	"sluice/tests/testkit/longtest"
)

// death is the end of one member, in the midst of something: from the moment on nothing that it does has an effect.
type death struct {
	reached chan struct{} // closed then
	killed  chan struct{} // closed by the test: whatever waits may go on, and fail
	when    func(op, path string) bool
	torn    bool // half of the write that it was doing is there
	dead    atomic.Bool
}

// ask is the hook of the member's disk and of its log.
func (d *death) ask(op, path string) error {
	first := d.when(op, path) && d.dead.CompareAndSwap(false, true)
	if first {
		close(d.reached)
	}
	if !d.dead.Load() {
		return nil
	}
	<-d.killed
	if first && d.torn {
		return torn{errKilled}
	}
	return errKilled
}

// steps are where a member can die that receives a snapshot, in this order. A name with an end in it is of a file:
// of the copy that is being received (tmp), of the snapshot file (.snap), of the log (.wal).
var steps = []struct {
	name  string
	op    string
	part  string // of the path
	after string // the step is the first one behind this operation, "op part"
	torn  bool
}{
	{name: "the database is about to be received", op: "open", part: "/tmp"},
	{name: "nothing of it is written", op: "write", part: "/tmp"},
	{name: "half of a write is there", op: "write", part: "/tmp", torn: true},
	{name: "it is not durable", op: "sync", part: "/tmp"},
	{name: "it has not got its name", op: "rename", part: "/tmp"},
	{name: "its name is not durable", op: "syncdir", part: "/snap", after: "rename /tmp"},
	{name: "there is no snapshot file", op: "open", part: snap.Suffix, after: "rename /tmp"},
	{name: "the snapshot file is empty", op: "write", part: snap.Suffix},
	{name: "half of it is there", op: "write", part: snap.Suffix, torn: true},
	{name: "it is not durable, either", op: "sync", part: snap.Suffix},
	{name: "neither is its name", op: "syncdir", part: "/snap", after: "sync " + snap.Suffix},
	{name: "the log does not speak of it", op: "write", part: ".wal", after: "sync " + snap.Suffix},
	{name: "half of what the log says is there", op: "write", part: ".wal", after: "sync " + snap.Suffix, torn: true},
	{name: "the log is not durable", op: "sync", part: ".wal", after: "sync " + snap.Suffix},
	{name: "it is not installed", op: "log", part: "applying snapshot"},
	{name: "it has got the database's name and is not opened", op: "log", part: "applying snapshot"},
	{name: "it is installed", op: "log", part: "applied snapshot"},
}

// recorded says whether the log speaks of the snapshot at step n.
func recorded(n int) bool { return steps[n].op == "log" }

// newDeath makes the death at step n.
func newDeath(n int) *death {
	step := steps[n]
	var behind atomic.Bool
	behind.Store(step.after == "")
	op, part, _ := strings.Cut(step.after, " ")
	d := &death{reached: make(chan struct{}), killed: make(chan struct{}), torn: step.torn}
	is := func(got, path, op, part string) bool {
		if part == snap.Suffix {
			return got == op && strings.HasSuffix(path, part)
		}
		return got == op && strings.Contains(path, part)
	}
	d.when = func(got, path string) bool {
		now := behind.Load() && is(got, path, step.op, step.part)
		if step.after != "" && is(got, path, op, part) {
			behind.Store(true)
		}
		return now
	}
	return d
}

// A member that dies at any point of the reception and installation of a snapshot starts again, with the old state or
// with the new one, and comes to what the others have.
func TestInstallSurvivesDeath(t *testing.T) {
	for name, boxes := range costlySizes() {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			bubble.Test(t, func(t *testing.T) { installAndDie(t, dir, boxes) })
		})
	}
}

func installAndDie(t *testing.T, dir string, boxes Mailboxes) {
	disk := &faultyDisk{}
	var logged atomic.Pointer[death]
	c := newTestCluster(t, dir, 3, boxes, func(c *Config) {
		c.CatchUpEntries, c.SnapshotCount = 10, 30
		if c.Name != "m3" {
			return
		}
		c.Disk = disk
		quiet := zap.New(zapcore.NewCore(zapcore.NewJSONEncoder(zapcore.EncoderConfig{}), zapcore.AddSync(nowhere{}), zap.InfoLevel))
		c.Logger = quiet.WithOptions(zap.Hooks(func(e zapcore.Entry) error {
			if d := logged.Load(); d != nil && d.ask("log", e.Message) != nil && d.when("log", e.Message) {
				panic(errKilled) // what comes behind the message does not happen
			}
			return nil
		}))
	})
	c.startAll()
	defer c.stopAll()
	const f = 2
	written := 0
	for n, step := range steps {
		time.Sleep(time.Second) // the leader sees that the last transfer is over, and keeps nothing for it
		c.net.Isolate(c.members[f].MemberID())
		leader := c.members[c.leaderBut(f)]
		for range longtest.Pick(60, 100) {
			put(t, leader, fmt.Sprint("k", written%50), fmt.Sprint(written))
			written++
		}
		d := newDeath(n)
		hook := d.ask
		disk.hook(hook)
		logged.Store(d)
		before := c.members[f].AppliedIndex()
		c.net.Heal()
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		select {
		case <-d.reached:
		case <-ctx.Done():
			t.Fatalf("%s: this is not reached; applied %d, the leader %d", step.name, c.members[f].AppliedIndex(), leader.AppliedIndex())
		}
		cancel()
		m := c.members[f]
		c.die(f, d)
		disk.heal()
		logged.Store(nil)
		if step.name == "it has got the database's name and is not opened" {
			rename(t, m)
		}
		c.start(f)
		c.ready(f)
		if from := c.members[f].boot.Index; recorded(n) != (from > before) && (step.op != "sync" || step.part != ".wal") {
			t.Errorf("%s: it starts from %d, before the snapshot it had %d", step.name, from, before)
		}
		put(t, c.members[f], "through it", step.name)
		c.same()
		names, err := filepath.Glob(filepath.Join(m.cfg.snapDir(), "tmp*"))
		if err != nil || len(names) > 0 {
			t.Errorf("%s: %v is left, %v", step.name, names, err)
		}
		if t.Failed() {
			t.Fatalf("this was: %s", step.name)
		}
	}
}

// die ends the member like kill, once nothing that it does has an effect any more.
func (c *cluster) die(i int, d *death) {
	c.t.Helper()
	m := c.members[i]
	c.members[i] = nil
	c.reachable.Delete(c.configs[i].AdvertisePeerURLs[0])
	m.loops.Cancel(&runtime.StageError{Stage: "test", Err: errKilled})
	close(d.killed)
	if err := m.Stop(context.Background()); !errors.Is(err, errKilled) {
		c.t.Errorf("the killed member %d: %v", i, err)
	}
	c.net.Crash(m.MemberID())
	c.cancels[i]()
}

// rename does what an installation has done on the disk before its end.
func rename(t *testing.T, m *Member) {
	t.Helper()
	copies, err := filepath.Glob(filepath.Join(m.cfg.snapDir(), "*"+snap.SuffixDB))
	if err != nil || len(copies) != 1 {
		t.Fatalf("copies %v, %v", copies, err)
	}
	if err := os.Rename(copies[0], m.cfg.dbPath()); err != nil {
		t.Fatal(err)
	}
}

type nowhere struct{}

func (nowhere) Write(p []byte) (int, error) { return len(p), nil }

// wrongOnce gives its member another database than was sent, the first time.
type wrongOnce struct {
	peer.Databases
	other string // its path
	calls atomic.Int32
	err   error // of the first call; written before calls is 2
}

func (w *wrongOnce) SaveDB(index uint64, r io.Reader) (int64, error) {
	if w.calls.Add(1) != 1 {
		return w.Databases.SaveDB(index, r)
	}
	other, err := os.ReadFile(w.other)
	if err != nil {
		return 0, err
	}
	n, err := w.Databases.SaveDB(index, bytes.NewReader(other))
	w.err = err
	return n, err
}

// A received database that is not as of the entry of its snapshot is refused before the log speaks of it: the member
// lives, and takes the next one.
func TestWrongDatabaseIsRefused(t *testing.T) {
	var wrong *wrongOnce
	inCluster(t, 3, func(c *Config) {
		c.CatchUpEntries, c.SnapshotCount = 10, 30
		if c.Name != "m3" {
			return
		}
		network := c.Network
		c.Network = func(n NetworkConfig) (Network, error) {
			wrong = &wrongOnce{Databases: n.Databases, other: c.dbPath()}
			n.Databases = wrong
			return network(n)
		}
	}, func(t *testing.T, c *cluster) {
		const f = 2
		c.net.Isolate(c.members[f].MemberID())
		leader := c.members[c.leaderBut(f)]
		for i := range 100 {
			put(t, leader, fmt.Sprint("k", i), "v")
		}
		c.net.Heal()
		c.same()
		if n := wrong.calls.Load(); n < 2 || wrong.err == nil || !strings.Contains(wrong.err.Error(), "ends at") {
			t.Errorf("%d databases were received; the wrong one: %v", n, wrong.err)
		}
	})
}
