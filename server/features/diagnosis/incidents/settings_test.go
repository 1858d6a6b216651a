package incidents

import (
	"path/filepath"
	"testing"

	"go.uber.org/zap"

	"sluice/server/features/diagnosis/statuspage"
)

func TestAStartWithOtherSettingsIsAnEvent(t *testing.T) {
	h := New(filepath.Join(t.TempDir(), "incidents"), statuspage.Peers{}, zap.NewNop())
	for range 2 {
		if e, changed := h.NoteSettings(map[string]string{"name": "m1", "max-txn-ops": "256"}); changed {
			t.Errorf("got %+v", e)
		}
	}
	e, changed := h.NoteSettings(map[string]string{"name": "m1", "admission-shares": "prefix=/a:weight=2"})
	const public = "{member} started with a change of admission-shares and max-txn-ops"
	const values = ": prefix=/a:weight=2 instead of the default; the default instead of 256"
	if !changed || e.ForReader(true).Text != public+"." || e.ForReader(false).Text != public+values+"." {
		t.Errorf("got %+v", e)
	}
}
