package backup

import "slices"

// jumpMin is half of what a forced start adds to the revision. A backup from before one may hold writes that it lost.
const jumpMin = 500_000_000

// inherited returns the backups of removed members that precede one of own for which a scrub has vouched.
//
// An ID is spared if it has saved a backup since the first of own. It is then in use in another cluster with the same
// addresses, or has been removed only recently.
func (w *Worker) inherited(own []file) []file {
	vouched, ok := parseName(w.core.vouched)
	if !ok || w.cfg.Removed == nil || len(own) < 2 {
		return nil
	}
	files, _ := listAll(w.dir.path) // the caller has just listed the directory
	spared := map[uint64]bool{w.env.ID: true}
	for _, f := range files {
		spared[f.member] = spared[f.member] || !w.cfg.Removed(f.member) || !f.before(own[0].taken)
	}
	return slices.DeleteFunc(files, func(f file) bool {
		return spared[f.member] || f.revision > vouched.revision || vouched.revision-f.revision >= jumpMin
	})
}
