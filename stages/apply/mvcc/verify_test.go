package mvcc

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"sluice/stages/apply/backend"
	"sluice/stages/wire"
)

func TestLoadChecksHistory(t *testing.T) {
	type stored struct {
		revision
		kv wire.KeyValue
	}
	put := func(main int64, sub uint32, key string, create, version int64) stored {
		kv := wire.KeyValue{Key: []byte(key), CreateRevision: create, ModRevision: main, Version: version}
		return stored{revision{main, sub}, kv}
	}
	first := put(2, 0, "a", 2, 1)
	for name, c := range map[string]struct {
		compacted int64
		records   []stored
		want      string // empty if the history is valid
	}{
		"first revision missing": {0, []stored{put(3, 0, "a", 3, 1)}, "2.0 (revision 2) is missing"},
		"revision missing":       {2, []stored{first, put(4, 0, "b", 4, 1)}, "3.0 (revision 3) is missing"},
		"sub revision missing":   {0, []stored{first, put(2, 2, "b", 2, 1)}, "2.1 (revision 2) is missing"},
		"wrong mod revision":     {5, []stored{{revision{main: 3}, first.kv}}, "has mod revision 2"},
		"version skipped":        {2, []stored{put(3, 0, "a", 3, 1), put(4, 0, "a", 3, 3)}, "does not continue"},
		"key renamed":            {0, []stored{first, put(3, 0, "b", 2, 2)}, "does not continue"},
		"created twice":          {0, []stored{first, put(3, 0, "a", 3, 1)}, "does not continue"},
		"renumbered by etcd":     {4, []stored{put(4, 0, "a", 3, 2), put(5, 0, "a", 3, 3), put(6, 0, "a", 4, 3)}, ""},
		"compacted gap":          {3, []stored{first, put(4, 0, "b", 4, 1)}, ""},
		"bumped revision":        {9, []stored{first, {revision: revision{main: 9}}, put(10, 0, "a", 2, 2)}, ""},
		"put compacted by etcd":  {5, []stored{put(6, 0, "a", 5, 2), put(7, 0, "a", 6, 2)}, ""},
	} {
		mem := newMemory()
		mem.Put(backend.Meta, []byte(metaScheduled), revision{main: c.compacted}.append(nil))
		for _, r := range c.records {
			mem.Put(backend.Key, r.append(nil), r.kv.Append([]byte{}))
		}
		_, loadErr := Load(mem, mem, Config{}, newLeases())
		// A backup that passes Verify must load.
		for _, err := range []error{loadErr, Verify(t.Context(), mem)} {
			if (err == nil) != (c.want == "") || err != nil && !strings.Contains(err.Error(), c.want) {
				t.Errorf("%s: got %v, want %q", name, err, c.want)
			}
		}
	}
}

// fileWithRecord returns a backend whose file holds one record, with the value "precious".
func fileWithRecord(t *testing.T, path string) *backend.Backend {
	b, err := backend.Open(backend.Config{Path: path, UnsafeNoFsync: true})
	if err != nil {
		t.Fatal(err)
	}
	go func() { _ = b.Run(t.Context()) }()
	t.Cleanup(func() { _ = b.Close() })
	kv := wire.KeyValue{Key: []byte("k"), CreateRevision: 2, ModRevision: 2, Version: 1, Value: []byte("precious")}
	b.Writer().Put(backend.Key, revision{main: 2}.append(nil), kv.Append(nil))
	if err := errors.Join(b.Seal(t.Context(), backend.Seal{Index: 1, Term: 1}), b.Flush(t.Context())); err != nil {
		t.Fatal(err)
	}
	return b
}

func TestRecallReportsDamageAndLaterReadsFail(t *testing.T) {
	for want, damage := range map[string]func([]byte) []byte{
		"truncated":  func([]byte) []byte { return nil },
		"revision 2": func(b []byte) []byte { return bytes.ReplaceAll(b, []byte("\x08prec"), []byte("\x48prec")) },
	} {
		path := filepath.Join(t.TempDir(), "db")
		b := fileWithRecord(t, path)
		r := b.Acquire()
		t.Cleanup(r.Release)
		s, loadErr := Load(r, b.Writer(), Config{}, newLeases())
		content, readErr := os.ReadFile(path)
		if err := errors.Join(loadErr, readErr, os.WriteFile(path, damage(content), 0o600)); err != nil {
			t.Fatal(err)
		}
		view := s.Publish(r)
		err := b.Guard(func() error {
			slab, _ := s.Recall().Next(10)
			s.Adopt(slab, 10)
			return nil
		})
		if !errors.Is(err, backend.ErrDamaged) || !strings.Contains(err.Error(), want) {
			t.Errorf("recall: got %v, want %q", err, want)
		}
		// The health checks make this request, which does not touch the file.
		probe := &wire.RangeRequest{Key: []byte{0}, RangeEnd: []byte{0}, Limit: 1, KeysOnly: true}
		if err := view.Range(probe, new(buffer)); !errors.Is(err, backend.ErrDamaged) {
			t.Errorf("health probe: %v", err)
		}
	}
}
