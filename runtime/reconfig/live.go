package reconfig

// Evidence is what is known about a voter.
type Evidence struct {
	Responds bool
	Stored   uint64 // the last entry on its disk
	Due      uint64 // a commit index that it has had the time to store
}

// Live reports whether a quorum can rely on the voter. A response needs no disk, so it is not enough. The check of
// membership changes, the automatic changes and the status all count voters by this rule.
func (e Evidence) Live() bool { return e.Responds && e.Stored >= e.Due }
