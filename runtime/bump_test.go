package runtime

import (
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

	for _, cfg.ForceNewCluster = range []bool{false, true, false} {
		m = run(t, cfg)
		if current, compacted := revisions(m); current != 1+1e9 || compacted != current || m.boot.Index == 0 {
			t.Errorf("revision %d, compacted at %d; the log begins after entry %d", current, compacted, m.boot.Index)
		}
		stop(t, m)
	}
}

func TestForcingASoleMemberKeepsItsRevision(t *testing.T) {
	cfg := testConfig(t, filepath.Join(t.TempDir(), "data"), Mailboxes{})
	m := run(t, cfg)
	put(t, m, "k", "v")
	stop(t, m)
	cfg.ForceNewCluster = true
	m = run(t, cfg)
	defer stop(t, m)
	if current, compacted := revisions(m); current != 2 || compacted > 0 {
		t.Errorf("revision %d, compacted at %d", current, compacted)
	}
}
