package member

import (
	"cmp"
	"path/filepath"
	"testing"
)

func revisions(m *Member) (current, compacted int64) {
	view := m.View()
	defer view.Release()
	return view.KV.Revision(), view.KV.CompactRevision()
}

// A crash after the removals are committed leaves the bump to the next start, even one without the flag.
func TestInterruptedForcedStartBumpsOnce(t *testing.T) {
	cfg := testConfig(t, filepath.Join(t.TempDir(), "data"), Mailboxes{})
	cfg.InitialCluster = threeMembers
	m, err := New(t.Context(), cfg)
	if err != nil {
		t.Fatal(err)
	}
	if err := m.boot.ForceNewCluster(m.Tables().Members); err != nil {
		t.Fatal(err)
	}
	m.Abandon()

	var first int64
	for range 2 {
		m = run(t, cfg)
		current, compacted := revisions(m)
		first = cmp.Or(first, current)
		if current <= 1e9 || current != first || compacted != current || m.boot.Index == 0 {
			t.Errorf("revision %d, compacted at %d; the log begins after entry %d", current, compacted, m.boot.Index)
		}
		stop(t, m)
	}
}

// The directory of a sole member may be an old copy.
func TestEachForcedStartOfASoleMemberRaisesItsRevision(t *testing.T) {
	cfg := testConfig(t, filepath.Join(t.TempDir(), "data"), Mailboxes{})
	m := run(t, cfg)
	put(t, m, "k", "v")
	stop(t, m)
	cfg.ForceNewCluster = true
	previous := int64(1e9)
	for range 3 {
		m = run(t, cfg)
		current, compacted := revisions(m)
		view := m.View()
		if current <= previous || compacted != current || view.KV.Keys() != 1 {
			t.Errorf("revision %d after %d, compacted at %d, with %d keys", current, previous, compacted, view.KV.Keys())
		}
		view.Release()
		previous = current
		stop(t, m)
	}
}
