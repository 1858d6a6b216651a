package dbcheck

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"testing"

	"go.etcd.io/raft/v3/raftpb"

	"sluice/stages/persist/wal"
	"sluice/stages/wire"
)

// openLog writes three entries, one per sync, and a snapshot record that is not committed.
func openLog(t *testing.T) (dir string, w *wal.WAL) {
	dir = filepath.Join(t.TempDir(), "wal")
	w, err := wal.Create(wal.Config{Dir: dir, TrackSyncs: true, SegmentBytes: 16 << 10},
		wal.Metadata{NodeID: 7, ClusterID: 9})
	must(t, err)
	for index := uint64(1); index <= 3; index++ {
		w.AppendEntry(wire.NewEntry(raftpb.EntryNormal, 2, index, bytes.Repeat([]byte{'a' + byte(index)}, 2000)))
		w.AppendState(wal.HardState{Term: 2, Vote: 7, Commit: index - 1})
		if index == 3 {
			w.AppendSnapshot(wal.Snapshot{Index: 8, Term: 2, ConfState: &raftpb.ConfState{Voters: []uint64{7}}})
		}
		_, err = w.Flush(true)
		must(t, err)
	}
	return dir, w
}

func TestCheckLogRefusesAnOpenLogAndDescribesAClosedOne(t *testing.T) {
	dir, w := openLog(t)
	if _, err := CheckLog(dir, wal.Snapshot{}); !errors.Is(err, ErrLocked) {
		t.Errorf("open log: %v", err)
	}
	w.Abandon()
	log, err := CheckLog(dir, wal.Snapshot{Index: 2, Term: 1}) // a wrong hint
	must(t, err)
	if log.State != LogSound || log.MemberID != 7 || log.ClusterID != 9 || log.LastIndex != 8 ||
		log.HardState != (wal.HardState{Term: 2, Vote: 7, Commit: 2}) || log.Snapshot.Index != 0 {
		t.Errorf("closed log: %+v", log)
	}
	if log, err = CheckLog(dir+"-absent", wal.Snapshot{}); err != nil || log.State != LogMissing {
		t.Errorf("missing log: %+v, %v", log, err)
	}
}

func TestCheckLogTellsATornWriteFromDamage(t *testing.T) {
	for entry, want := range map[string]LogState{"c": LogDamaged, "d": LogTorn} {
		dir, w := openLog(t)
		w.Abandon()
		path := filepath.Join(dir, "0000000000000000-0000000000000000.wal")
		content, err := os.ReadFile(path)
		must(t, err)
		sector := (bytes.Index(content, bytes.Repeat([]byte(entry), 2000))/512 + 1) * 512
		clear(content[sector : sector+512])
		must(t, os.WriteFile(path, content, 0o600))

		log, err := CheckLog(dir, wal.Snapshot{})
		if err != nil || log.State != want || log.Cause == nil {
			t.Errorf("hole in entry %s: %+v, %v; want the state %d", entry, log, err, want)
		}
		if after, _ := os.ReadFile(path); !bytes.Equal(after, content) {
			t.Errorf("hole in entry %s: the segment was modified", entry)
		}
	}
}
