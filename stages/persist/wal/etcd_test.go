//go:build integration || long

package wal_test

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"testing"

	"go.etcd.io/raft/v3/raftpb"

	"sluice/bench/process"
	"sluice/stages/persist/wal"
	"sluice/stages/wire"
	"sluice/tests/testkit"
	"sluice/tests/testkit/longtest"
	"sluice/tests/testkit/need"
)

// etcd is an etcd member with helpers for its JSON gateway.
type etcd struct {
	*process.Daemon
	t *testing.T
}

// start runs the member and waits until it serves.
func (e *etcd) start() {
	e.t.Helper()
	if err := e.Start(e.t.Context()); err != nil {
		e.t.Fatal(err)
	}
}

// call posts to the JSON gateway.
func (e *etcd) call(path string, in, out any) {
	e.t.Helper()
	body, err := json.Marshal(in)
	if err != nil {
		e.t.Fatal(err)
	}
	resp, err := http.Post(e.Client+path, "application/json", bytes.NewReader(body))
	if err != nil {
		e.t.Fatal(err)
	}
	defer resp.Body.Close()
	answer, err := io.ReadAll(resp.Body)
	if err != nil || resp.StatusCode != http.StatusOK {
		e.t.Fatalf("%s: %s %s, %v", path, resp.Status, answer, err)
	}
	if err := json.Unmarshal(answer, out); err != nil {
		e.t.Fatal(err)
	}
}

func (e *etcd) put(key string, size int) {
	e.t.Helper()
	encode := base64.StdEncoding.EncodeToString
	e.call("/v3/kv/put", map[string]string{
		"key": encode([]byte(key)), "value": encode(bytes.Repeat([]byte(key[:1]), size)),
	}, &struct{}{})
}

func (e *etcd) count() string {
	e.t.Helper()
	var out struct{ Count string }
	zero := base64.StdEncoding.EncodeToString([]byte{0})
	e.call("/v3/kv/range", map[string]any{"key": zero, "range_end": zero, "count_only": true}, &out)
	return out.Count
}

// lastSnapshot returns what a member boots from.
func lastSnapshot(t *testing.T, dir string) wal.Snapshot {
	t.Helper()
	snaps, err := wal.ValidSnapshots(wal.Disk{}, dir, nil)
	if err != nil || len(snaps) == 0 {
		t.Fatalf("valid snapshots %v, %v", snaps, err)
	}
	return snaps[len(snaps)-1]
}

// A log of the real etcd, killed over several segments, opens here; appended to here it opens there; and a
// log written wholly here, with segments and snapshot records, does as well.
func TestLogsOfEtcd(t *testing.T) {
	longtest.OnlyWithoutRace(t)
	d := testkit.Member(t, need.Oracle(t).Etcd, "--snapshot-count=20")
	e, dir := &etcd{d, t}, filepath.Join(d.Dir, "member", "wal")
	e.start()
	for i := range 50 { // 70 MB: past the border of the first segment
		e.put(fmt.Sprintf("big%d", i), 1_400_000)
		e.put(fmt.Sprintf("small%d", i), 10)
	}
	e.Kill()

	at := lastSnapshot(t, dir)
	w, c, err := wal.Open(wal.Config{Dir: dir}, at)
	if err != nil {
		t.Fatal(err)
	}
	last := c.Entries[len(c.Entries)-1]
	if at.Index < 80 || last.GetIndex() < 104 || c.HardState.Term < 2 || w.Segments() < 1 {
		t.Fatalf("snapshot %d, last entry %d, %+v", at.Index, last.GetIndex(), c.HardState)
	}
	w.AppendEntry(wire.NewEntry(raftpb.EntryNormal, last.GetTerm(), last.GetIndex()+1, nil))
	w.AppendState(wal.HardState{Term: c.HardState.Term, Vote: c.HardState.Vote, Commit: last.GetIndex() + 1})
	if err := w.Close(); err != nil {
		t.Fatal(err)
	}
	e.start()
	if got := e.count(); got != "100" {
		t.Fatalf("%s keys on the log appended to", got)
	}
	e.put("after", 10)
	if err := e.Stop(); err != nil {
		t.Fatal(err)
	}

	rewriteLog(t, dir)
	e.start()
	if got := e.count(); got != "101" {
		t.Fatalf("%s keys on the log written here", got)
	}
	e.put("again", 10)
	e.Kill()
	before := last.GetIndex()
	_, c, err = wal.Open(wal.Config{Dir: dir}, lastSnapshot(t, dir))
	if err != nil || c.Entries[len(c.Entries)-1].GetIndex() <= before+3 {
		t.Fatalf("%d entries, %v", len(c.Entries), err)
	}
}

// rewriteLog replaces a log by one written here, with the same records in larger batches.
func rewriteLog(t *testing.T, dir string) {
	t.Helper()
	c, err := wal.Read(wal.Disk{}, dir, wal.Snapshot{}, nil)
	if err != nil {
		t.Fatal(err)
	}
	snaps, err := wal.ValidSnapshots(wal.Disk{}, dir, nil)
	if err != nil {
		t.Fatal(err)
	}
	if err := os.Rename(dir, dir+".old"); err != nil {
		t.Fatal(err)
	}
	w, err := wal.Create(wal.Config{Dir: dir}, c.Metadata)
	if err != nil {
		t.Fatal(err)
	}
	for i, e := range c.Entries {
		w.AppendEntry(e)
		w.AppendState(wal.HardState{Term: e.GetTerm(), Vote: c.HardState.Vote, Commit: e.GetIndex()})
		for _, s := range snaps {
			if s.Index == e.GetIndex() {
				w.AppendSnapshot(s)
			}
		}
		if i%7 == 0 {
			flush(t, w, true)
		}
	}
	w.AppendState(c.HardState)
	if w.Segments() < 2 {
		t.Fatal("one segment only")
	}
	if err := w.Close(); err != nil {
		t.Fatal(err)
	}
}
