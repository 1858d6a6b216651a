package fence

import (
	"testing"

	"sluice/internal/changed"
)

func TestSnapshotWithAWrongSumFencesUntilItIsConfirmedOrReplaced(t *testing.T) {
	for name, resolve := range map[string]func(*member){
		"confirmed": func(m *member) { _ = m.Confirmed() },
		"replaced":  func(m *member) { m.Summed(3, 3) },
	} {
		cluster := newCluster(t, 3)
		m := cluster[0]
		cluster[1].seen, cluster[2].seen = VoterDown, VoterDamaged
		m.Summed(1, 2)
		m.Matches() // as after every installed snapshot
		for range behindReviews + 1 {
			m.tick()
		}
		saved, err := ReadChanged(m.fence.cfg.SnapDir)
		if err != nil || len(saved) != 1 || !m.marker().Precautionary() {
			t.Fatalf("got the list %v, %v and the fence %q, want one value and a precaution", saved, err, m.marker())
		}
		resolve(m)
		if len(m.Known()) > 0 || m.announced > 0 {
			t.Errorf("%s: %v is still known", name, m.Known())
		}
	}
}

func TestSoleVoterCannotConfirmItsOwnData(t *testing.T) {
	m := newCluster(t, 1)[0]
	m.Summed(1, 2)
	err := m.Confirmed()
	for range behindReviews + 1 {
		m.tick()
	}
	if known := m.Known(); err == nil || !m.fenced() || len(known) != 1 || known[0].Error() != changed.ErrSum.Error() {
		t.Errorf("got %v, %v and the fence %q, want the mismatch and a fence", known, err, m.marker())
	}
}
