package snap

import (
	"errors"
	"os"
	"strings"
	"testing"

	"go.etcd.io/raft/v3/raftpb"
)

func TestReceivedDatabaseIsSavedUnderItsOwnIndex(t *testing.T) {
	dir, refused := t.TempDir(), errors.New("refused")
	d := Open(Config{Path: dir, Identify: func(path string, _ *raftpb.Message) (*raftpb.Snapshot, error) {
		if content, err := os.ReadFile(path); err != nil || string(content) == "damaged" {
			return nil, refused
		}
		return snapshot(8, 8), nil
	}})
	m := &raftpb.Message{Snapshot: snapshot(7, 7)}
	if _, err := d.Receive(m, strings.NewReader("damaged")); !errors.Is(err, refused) {
		t.Errorf("got %v, want %v", err, refused)
	}
	// A repeated transfer must not replace the file, because apply may have opened it.
	for _, content := range []string{"first", "second"} {
		got, err := d.Receive(m, strings.NewReader(content))
		if err != nil || got.GetMetadata().GetIndex() != 8 {
			t.Fatalf("got %v, %v, want the snapshot at 8", got, err)
		}
		if saved, err := os.ReadFile(d.DBPath(8)); err != nil || string(saved) != "first" {
			t.Errorf("the file has %q, %v, want the first copy", saved, err)
		}
		if names, err := os.ReadDir(dir); err != nil || len(names) != 1 {
			t.Errorf("the directory has %v, %v, want one file", names, err)
		}
	}
}

func TestReceiveUsesCheckWithoutIdentify(t *testing.T) {
	refused := errors.New("refused")
	d := Open(Config{Path: t.TempDir(), Check: func(string, uint64) error { return refused }})
	if _, err := d.Receive(&raftpb.Message{Snapshot: snapshot(7, 7)}, strings.NewReader("db")); !errors.Is(err, refused) {
		t.Errorf("got %v, want %v", err, refused)
	}
}
