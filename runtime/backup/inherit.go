package backup

import "slices"

// jumpMin is half of what a forced start adds to the revision. A backup from before one may hold writes that it lost.
const jumpMin = 500_000_000

// leadsTo reports whether a store at revision has every write of f, provided that both are from one cluster.
func (f file) leadsTo(revision int64) bool {
	return f.revision <= revision && revision-f.revision < jumpMin
}

// inherited returns the backups of removed members and of continued clusters that precede one of own for which a scrub has vouched.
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
		spared[f.member] = spared[f.member] || !f.before(own[0].taken)
	}
	continued := w.dir.continued()
	return slices.DeleteFunc(files, func(f file) bool {
		ofRemoved := w.cfg.Removed(f.member) && f.leadsTo(vouched.revision)
		ofContinued := slices.Contains(continued, f.name()) && f.revision <= vouched.revision
		return spared[f.member] || !ofRemoved && !ofContinued
	})
}
