package runtime

// Stage is one of the six stages, with its outgoing edges. They follow in the order of a write.
type Stage struct {
	Name  string
	Sends []Edge // without From
}

// Propose admits and batches requests, and returns their results.
func Propose() Stage {
	return Stage{Name: "propose", Sends: []Edge{
		Blocking("replicate", "batches of entries, read rounds"),
	}}
}

// Replicate runs Raft, which orders and commits the entries. It has no blocking edge.
func Replicate() Stage {
	return Stage{Name: "replicate", Sends: []Edge{
		Reserved("persist", "appends, checkpoints"),
		Reserved("persist-reader", "rereads, one at a time"),
		Reserved("apply", "committed batches, snapshots"),
		ReservedOrDropped("propose", "rejections, read indexes, leadership"),
		Refusable("network", "raft messages"),
		Latest("backend", "the last committed entry in the WAL"),
		Latest("snapshots", "snapshot requests"),
		Latest("failover", "loss of the leader"),
	}}
}

// Persist writes and syncs the write-ahead log.
func Persist() Stage {
	return Stage{Name: "persist", Sends: []Edge{
		Reserved("replicate", "acknowledgements"),
		Latest("persist-prepare", "requests for the next segment"),
	}}
}

// Apply executes committed entries and publishes the resulting state.
func Apply() Stage {
	return Stage{Name: "apply", Sends: []Edge{
		Blocking("watch", "events"),
		Blocking("expire", "lease and leadership changes"),
		Blocking("backend", "sealed buffers, installs"),
		Reserved("replicate", "acknowledgements, verdicts"),
		ReservedOrDropped("propose", "results, published index"),
		Reserved("apply-flusher", "flushes to wait for"),
		Refusable("apply-recaller", "values to load"),
		Latest("archive", "revisions and times of applied entries"),
		Latest("apply-compactor", "compactions"),
		Latest("network", "membership"),
		Latest("lineage-keeper", "membership"),
		Latest("leaver", "this member's removal"),
		Latest("alarmer", "exceeded quota"),
		Latest("versions", "won elections"),
		Latest("scrub-reader", "views of scrub rounds"),
	}}
}

// Watch delivers events to watchers.
func Watch() Stage {
	return Stage{Name: "watch", Sends: []Edge{
		Reserved("watch-catchup", "scans, one per worker"),
	}}
}

// Expire decides when leases run out.
func Expire() Stage {
	return Stage{Name: "expire", Sends: []Edge{
		Refusable("revoker", "leases to revoke"),
		Reserved("expire-confirmer", "leadership checks, one at a time"),
	}}
}
