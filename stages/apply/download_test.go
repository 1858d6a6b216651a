package apply

import (
	"bytes"
	"context"
	"os"
	"sync/atomic"
	"testing"
	"time"

	"go.etcd.io/raft/v3/raftpb"
)

// hookedClock calls its hook, if it has one, before it tells the time.
type hookedClock struct {
	Clock
	hook atomic.Pointer[func()]
}

func (c *hookedClock) Now() time.Time {
	hook := c.hook.Load()
	if hook != nil {
		(*hook)()
	}
	return c.Clock.Now()
}

// hookedContext calls its hook each time that somebody is about to wait.
type hookedContext struct {
	context.Context //nolint:containedctx // it is a context itself

	hook func()
}

func (c hookedContext) Done() <-chan struct{} {
	c.hook()
	return c.Context.Done()
}

// A download's caller checks permissions on the published tables, so those must be at least as new as the image.
func TestDownloadWaitsForTheTablesOfAnInstalledSnapshot(t *testing.T) {
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	leader := start(t, t.TempDir(), nil)
	defer leader.stop()
	leader.do(put("a", "1"), put("a", "2"), put("a", "secret"))
	stream, err := leader.stage.Snapshot(t.Context())
	check(err)
	var image bytes.Buffer
	_, err = stream.WriteTo(&image)
	check(err)
	check(stream.Close())

	clock := new(hookedClock)
	m := start(t, t.TempDir(), func(c *Config) { clock.Clock, c.Clock = c.Clock, clock })
	defer m.stop()
	replaced, downloaded := make(chan struct{}), make(chan struct{})
	pause := func() { // between the replacement of the file and the publication of its tables
		index, _ := m.disk.Durable()
		if index != stream.Index || m.stage.Installed() > 0 || clock.hook.Swap(nil) == nil {
			return
		}
		close(replaced)
		select {
		case <-downloaded:
		case <-time.After(200 * time.Millisecond):
		}
	}
	clock.hook.Store(&pause)
	check(os.WriteFile(m.cfg.SnapshotFile(stream.Index), image.Bytes(), 0o600))
	var waits atomic.Int32
	install := func() {
		if waits.Add(1) == 2 { // the download has its seal, and is about to pin the file
			m.send(Install{&raftpb.Snapshot{Metadata: &raftpb.SnapshotMetadata{Index: &stream.Index, Term: &stream.Term}}})
			<-replaced
		}
	}
	_, content, err := m.stage.Download(hookedContext{t.Context(), install})
	installed := m.stage.Installed()
	close(downloaded)
	check(err)
	check(content.Close())
	if installed != 1 {
		t.Error("the download has the new database while the old tables are published")
	}
}
