package bootstrap

import (
	"encoding/binary"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"go.etcd.io/bbolt"
	"go.etcd.io/raft/v3/raftpb"
	"go.uber.org/zap"

	"sluice/runtime/dbcheck"
	"sluice/stages/apply/backend"
	"sluice/stages/apply/members"
)

// databaseAt returns the path of an empty database that has applied the entry at index.
func databaseAt(t *testing.T, index, term uint64) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "db")
	empty, err := backend.Open(backend.Config{Path: path})
	if err != nil {
		t.Fatal(err)
	}
	if err := empty.Close(); err != nil {
		t.Fatal(err)
	}
	db, err := bbolt.Open(path, 0o600, nil)
	if err != nil {
		t.Fatal(err)
	}
	err = db.Update(func(tx *bbolt.Tx) error {
		meta := tx.Bucket([]byte("meta"))
		return errors.Join(
			meta.Put([]byte("consistent_index"), binary.BigEndian.AppendUint64(nil, index)),
			meta.Put([]byte("term"), binary.BigEndian.AppendUint64(nil, term)))
	})
	if err := errors.Join(err, db.Close()); err != nil {
		t.Fatal(err)
	}
	return path
}

func TestReceivedDatabaseMustBeSoundAndNotBehindItsSnapshot(t *testing.T) {
	c := &Config{Logger: zap.NewNop()}
	m := &raftpb.Message{Term: new(uint64(5)), Snapshot: &raftpb.Snapshot{
		Metadata: &raftpb.SnapshotMetadata{Index: new(uint64(7)), Term: new(uint64(3)), ConfState: &raftpb.ConfState{}},
	}}
	for _, index := range []uint64{7, 8} {
		path := databaseAt(t, index, 3)
		if got, err := c.identifyDatabase(path, m); err != nil || got.GetMetadata().GetIndex() != index {
			t.Errorf("a database at %d: got %v, %v", index, got, err)
		}
		if err := os.Truncate(path, 2*int64(os.Getpagesize())); err != nil {
			t.Fatal(err)
		}
		if _, err := c.identifyDatabase(path, m); err == nil {
			t.Errorf("a truncated database at %d was accepted", index)
		}
	}
	if _, err := c.identifyDatabase(databaseAt(t, 6, 3), m); !errors.Is(err, indexError{6}) {
		t.Errorf("a database at 6: got %v, want %v", err, indexError{6})
	}
}

func TestDatabaseAheadOfItsSnapshotNeedsAnEarlierTermAndTheSameMembers(t *testing.T) {
	for name, c := range map[string]struct {
		term    uint64
		voters  []uint64
		refusal string
	}{
		"the snapshot's term":    {term: 3},
		"a term in between":      {term: 4},
		"no term":                {term: 0, refusal: "of term 0"},
		"before the snapshot":    {term: 2, refusal: "of term 2"},
		"the sender's own term":  {term: 5, refusal: "of term 5"},
		"a different membership": {term: 3, voters: []uint64{1}, refusal: "with other members"},
	} {
		t.Run(name, func(t *testing.T) {
			m := &raftpb.Message{Term: new(uint64(5)), Snapshot: &raftpb.Snapshot{
				Data: []byte("members"),
				Metadata: &raftpb.SnapshotMetadata{
					Index: new(uint64(7)), Term: new(uint64(3)), ConfState: &raftpb.ConfState{Voters: c.voters},
				},
			}}
			got, err := relabel(m, dbcheck.Facts{Index: 9, Term: c.term, Members: &members.Table{}})
			if c.refusal != "" {
				if err == nil || !strings.Contains(err.Error(), c.refusal) {
					t.Fatalf("got %v, want an error with %q", err, c.refusal)
				}
				return
			}
			label := got.GetMetadata()
			if err != nil || label.GetIndex() != 9 || label.GetTerm() != c.term || string(got.GetData()) != "members" {
				t.Fatalf("got %v, %v, want entry 9 of term %d with the same data", got, err, c.term)
			}
		})
	}
}
