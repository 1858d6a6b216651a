package backup

import (
	"path/filepath"
	"slices"

	"sluice/internal/datadir"
)

// ledger records in the data directory which backups it has produced. Their names cannot show that: unrelated clusters
// with the same peer URLs and token have the same member IDs. They would also share the marker files, so the ledger
// keeps their content too. A lost ledger only leaves backups unpruned.
type ledger struct {
	path string

	Backups  []string `json:"backups"`
	Vouched  string   `json:"scrubbed,omitempty"`
	Mismatch bool     `json:"mismatch,omitempty"`
}

func (l *ledger) load() error {
	_, err := datadir.ReadJSON(filepath.Dir(l.path), filepath.Base(l.path), l)
	return err
}

// owns reports whether the ledger lists f. Without a ledger, the member ID alone decides.
func (l *ledger) owns(f file) bool { return l == nil || slices.Contains(l.Backups, f.name()) }

// update changes the ledger, if there is one. The change stays in memory even if it cannot be saved.
func (l *ledger) update(change func()) error {
	if l == nil {
		return nil
	}
	change()
	return datadir.WriteJSON(filepath.Dir(l.path), filepath.Base(l.path), l)
}
