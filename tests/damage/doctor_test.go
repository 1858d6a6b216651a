//go:build integration || long

package damage

import (
	"encoding/binary"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	bolt "go.etcd.io/bbolt"

	"sluice/bench/process"
	"sluice/runtime/doctor"
)

// diagnosis is what sluice doctor says before a start. Every start in this package is compared with one.
type diagnosis struct {
	report string
	sound  bool
	err    error
	moot   bool // with --auto-repair, the outcome also depends on the peers
}

func diagnose(t *testing.T, d *process.Daemon) (result diagnosis) {
	var walDir string
	for _, flag := range d.Extra {
		if dir, ok := strings.CutPrefix(flag, "--wal-dir="); ok {
			walDir = dir
		}
	}
	result.moot = slices.Contains(d.Extra, "--auto-repair")
	report, err := doctor.Examine(t.Context(), d.Dir, walDir)
	result.err = err
	if err == nil {
		result.report, result.sound = report.String(), report.Sound()
	}
	return result
}

func (d diagnosis) wantAgreement(t *testing.T, start *outcome) {
	t.Helper()
	if d.moot {
		return
	}
	predictsRefusal := d.err != nil || strings.Contains(d.report, "The member cannot start")
	hasCommands := strings.Contains(d.report, "\n    ")
	if predictsRefusal != (start.verdict == refused) || d.err == nil && d.sound == hasCommands {
		t.Errorf("start: %s (%s); diagnosis: %v\n%s", start.verdict, start.detail, d.err, d.report)
	}
}

// A start reads the pages of a database that it is about to replace, but not its records.
func TestBadRecordInSupersededDatabaseDoesNotPreventStart(t *testing.T) {
	t.Parallel()
	f := newFixture(t, stopped)
	_, index, _ := strings.Cut(filepath.Base(slices.Max(f.files(t, "member/snap/*.snap"))), "-")
	old := filepath.Join(f.dir, databaseFile)
	content := usedPages(t, old)
	must(t, os.WriteFile(filepath.Join(f.dir, "member/snap", index+".db"), content, 0o600))
	must(t, os.WriteFile(old, content, 0o600))
	db, err := bolt.Open(old, 0o600, &bolt.Options{NoGrowSync: true})
	must(t, err)
	must(t, db.Update(func(tx *bolt.Tx) error {
		records := tx.Bucket([]byte("key"))
		first, _ := records.Cursor().First()
		must(t, records.Put(slices.Clone(first), []byte{0xff}))
		return tx.Bucket([]byte("meta")).Put([]byte("consistent_index"), binary.BigEndian.AppendUint64(nil, 2))
	}))
	must(t, db.Close())
	if got := f.try(t, zeroRange(databaseFile, 0, 0)); got.verdict != intact { // try compares with the diagnosis
		t.Errorf("got %+v, want all data", got)
	}
}
