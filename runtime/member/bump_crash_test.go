//go:build integration || long

package member

import (
	"bytes"
	"encoding/binary"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"sluice/runtime"
	"sluice/stages/apply/members"
	"sluice/stages/persist/wal"
	"sluice/stages/wire"
	"sluice/tests/testkit/bubble"
)

// tearingDisk calls crash before each write to the log, and after each of its records.
type tearingDisk struct {
	wal.Disk
	crash func()
}

func (d tearingDisk) Open(name string, flag int, perm os.FileMode) (wal.File, error) {
	f, err := d.Disk.Open(name, flag, perm)
	if err != nil || filepath.Ext(name) != ".wal" {
		return f, err
	}
	return tearingFile{f, d.crash}, nil
}

type tearingFile struct {
	wal.File
	crash func()
}

func (f tearingFile) WriteAt(p []byte, offset int64) (int, error) {
	old := make([]byte, len(p))
	if _, err := f.ReadAt(old, offset); err == nil && bytes.Equal(old, p) { // zeroing, or rewriting the tail at a start
		return len(p), nil
	}
	f.crash()
	for n := 0; n < len(p); {
		length := int(binary.LittleEndian.Uint32(p[n:])) // a record has a header of 8 bytes, and is padded to 8 bytes
		written, err := f.File.WriteAt(p[n:n+8+(length+7)&^7], offset+int64(n))
		n += written
		if err != nil {
			return n, err
		}
		f.crash()
	}
	return len(p), nil
}

// crashImage is the files of a data directory by their relative paths.
type crashImage map[string]sparseFile

// sparseFile omits the zeros at the end, which are most of a database.
type sparseFile struct {
	data []byte
	size int64
}

func takeCrashImage(t *testing.T, dir string) crashImage {
	image := crashImage{}
	err := fs.WalkDir(os.DirFS(dir), ".", func(path string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		data, err := os.ReadFile(filepath.Join(dir, path))
		image[path] = sparseFile{bytes.Clone(bytes.TrimRight(data, "\x00")), int64(len(data))}
		return err
	})
	if err != nil {
		t.Error(err)
	}
	return image
}

// unpack returns a new data directory.
func (image crashImage) unpack(t *testing.T) string {
	dir := t.TempDir()
	for name, file := range image {
		path := filepath.Join(dir, name)
		err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o700),
			os.WriteFile(path, file.data, 0o600), os.Truncate(path, file.size))
		if err != nil {
			t.Fatal(err)
		}
	}
	return dir
}

func openUnstarted(t *testing.T, cfg Config) *Member {
	t.Helper()
	m, err := New(t.Context(), cfg)
	if err != nil {
		t.Fatal(err)
	}
	return m
}

// appendUncommitted adds membership changes to the log of a stopped member.
func appendUncommitted(t *testing.T, cfg Config, changes ...*raftpb.ConfChange) {
	m := openUnstarted(t, cfg)
	defer m.Abandon()
	for i, change := range changes {
		data, err := proto.Marshal(change)
		if err != nil {
			t.Fatal(err)
		}
		index := m.boot.LastIndex() + 1 + uint64(i)
		m.boot.WAL.AppendEntry(wire.NewEntry(raftpb.EntryConfChange, m.boot.HardState.Term, index, data))
	}
	if _, err := m.boot.WAL.Flush(true); err != nil {
		t.Fatal(err)
	}
}

// applyRemovalsOnly leaves a forced start that has ended just before the bump, and has lost its unsynced files.
func applyRemovalsOnly(t *testing.T, cfg Config) {
	m := openUnstarted(t, cfg)
	defer m.Abandon()
	if err := m.boot.ForceNewCluster(m.Tables().Members); err != nil {
		t.Fatal(err)
	}
	m.backend.Follow(nil) // a real forced start builds no replicate stage, and has synced all entries
	loops := runtime.NewSupervisor(t.Context(), m.backend)
	loops.Run("backend", m.backend.Run)
	err := replayAlone(loops, m, m.boot.Entries)
	loops.Cancel(nil)
	loops.Wait()
	if err != nil {
		t.Fatal(err)
	}
	if err := os.Remove(filepath.Join(cfg.DataDir, "member", ".touch")); err != nil {
		t.Fatal(err)
	}
}

// wantBumpedIfAlone runs a member for some elections. Without the flag, it may also keep the other voters.
func wantBumpedIfAlone(t *testing.T, cfg Config, keys int) {
	m := openUnstarted(t, cfg)
	m.Start(t.Context())
	defer stop(t, m)
	time.Sleep(3 * cfg.Election)
	view := m.View()
	defer view.Release()
	kv, list := view.KV, view.Members.List()
	otherVoter := func(x members.Member) bool { return x.ID != m.MemberID() && !x.IsLearner }
	if !cfg.ForceNewCluster && slices.ContainsFunc(list, otherVoter) {
		return
	}
	if kv.Revision() <= 1e9 || kv.CompactRevision() != kv.Revision() || int(kv.Keys()) != keys || len(list) != 1 {
		t.Fatalf("forced %t: revision %d, compacted at %d, %d keys, %d members",
			cfg.ForceNewCluster, kv.Revision(), kv.CompactRevision(), kv.Keys(), len(list))
	}
}

func TestNoCrashOfAForcedStartSkipsTheBump(t *testing.T) {
	voter := members.Add(members.Member{ID: 98, PeerURLs: []string{"http://127.0.0.1:8"}})
	learner := members.Add(members.Member{ID: 99, PeerURLs: []string{"http://127.0.0.1:9"}, IsLearner: true})
	for name, survivor := range map[string]struct {
		joining []*raftpb.ConfChange // to a sole member with one key; without any, it is one of three founders
		prepare func(*testing.T, Config)
	}{
		"one of three":                      {},
		"a voter is joining":                {joining: []*raftpb.ConfChange{voter}},
		"a learner and a voter are joining": {joining: []*raftpb.ConfChange{learner, voter}},
		"after an earlier crash":            {prepare: applyRemovalsOnly},
	} {
		t.Run(name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				cfg, keys := testConfig(t, filepath.Join(t.TempDir(), "data"), Mailboxes{}), 0
				cfg.SegmentBytes = 1 << 16
				if survivor.joining == nil {
					cfg.InitialCluster = threeMembers
				} else {
					m := run(t, cfg)
					put(t, m, "k", "v")
					stop(t, m)
					keys = 1
				}
				appendUncommitted(t, cfg, survivor.joining...)
				if survivor.prepare != nil {
					survivor.prepare(t, cfg)
				}

				var crashed []crashImage
				forced := cfg
				forced.ForceNewCluster = true
				forced.Disk = tearingDisk{crash: func() {
					crashed = append(crashed, takeCrashImage(t, cfg.DataDir))
				}}
				openUnstarted(t, forced).Abandon()
				if len(crashed) == 0 {
					t.Fatal("the forced start has written nothing")
				}
				for _, image := range crashed {
					for _, flags := range [][]bool{{true}, {false, true}} {
						again := cfg
						again.DataDir = image.unpack(t)
						for _, again.ForceNewCluster = range flags {
							wantBumpedIfAlone(t, again, keys)
						}
					}
				}
			})
		})
	}
}
