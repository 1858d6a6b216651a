package member

import (
	"path/filepath"
	"testing"
)

// A snapshot that is made at the index of one whose offer has ended is that one, which is offered again: raft was
// told so, and would else send for ever what is not held any more.
func TestImageIsOfferedAgain(t *testing.T) {
	m := run(t, testConfig(t, filepath.Join(t.TempDir(), "data"), Mailboxes{}))
	defer stop(t, m)
	offer := func() uint64 {
		s, err := m.snapshots.Create(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		return s.GetMetadata().GetIndex()
	}
	index := offer()
	use, ok := m.snapshots.Image(index)
	if !ok {
		t.Fatal("not held")
	}
	m.snapshots.Withdraw(index)
	if again := offer(); again != index {
		t.Fatalf("something was applied: %d, then %d", index, again)
	}
	_ = use.Close()
	if use, ok = m.snapshots.Image(index); !ok {
		t.Fatal("offered, but not held")
	}
	m.snapshots.Withdraw(index)
	_ = use.Close()
	if _, ok := m.snapshots.Image(index); ok {
		t.Error("held without an offer or a user")
	}
}
