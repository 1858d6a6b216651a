package member

// The six stages and their outgoing edges, in the order of a write. The table in wiring.go fixes their start order.

// proposeStage admits and batches requests, and returns their results.
func proposeStage() loop {
	return loop{name: "propose", run: func(m *Member) runFunc { return m.propose.Run }, sends: []Edge{
		blocking("replicate", "batches of entries, read rounds"),
	}}
}

// replicateStage runs Raft, which orders and commits the entries. It has no blocking edge.
func replicateStage() loop {
	return loop{name: "replicate", run: func(m *Member) runFunc {
		return m.directory.IfRolledBack(m.replicate.Run, m.net.explainContradiction, func() uint64 {
			return max(m.replicate.Standing().Term, m.boot.HardState.Term)
		})
	}, sends: []Edge{
		reserved("persist", "appends, checkpoints"),
		reserved("persist-reader", "rereads, one at a time"),
		reserved("apply", "committed batches, snapshots"),
		reservedOrDropped("propose", "rejections, read indexes, leadership"),
		refusable("network", "raft messages"),
		latest("backend", "the last committed entry in the WAL"),
		latest("snapshots", "snapshot requests"),
		latest("failover", "loss of the leader"),
	}}
}

// persistStage writes and syncs the write-ahead log.
func persistStage() loop {
	return loop{name: "persist", run: func(m *Member) runFunc { return m.persist.Run }, sends: []Edge{
		reserved("replicate", "acknowledgements"),
		latest("persist-prepare", "requests for the next segment"),
	}}
}

// applyStage executes committed entries and publishes the resulting state.
func applyStage() loop {
	return loop{name: "apply", run: func(m *Member) runFunc { return m.apply.Run }, sends: []Edge{
		blocking("watch", "events"),
		blocking("expire", "lease and leadership changes"),
		blocking("backend", "sealed buffers, installs"),
		reserved("replicate", "acknowledgements, verdicts"),
		reservedOrDropped("propose", "results, published index"),
		reserved("apply-flusher", "flushes to wait for"),
		refusable("apply-recaller", "values to load"),
		latest("archive", "revisions and times of applied entries"),
		latest("apply-compactor", "compactions"),
		latest("network", "membership"),
		latest("lineage-keeper", "membership"),
		latest("leaver", "this member's removal"),
		latest("alarmer", "exceeded quota"),
		latest("versions", "won elections"),
		latest("scrub-reader", "views of scrub rounds"),
	}}
}

// watchStage delivers events to watchers.
func watchStage() loop {
	return loop{name: "watch", run: func(m *Member) runFunc { return m.watch.Run }, sends: []Edge{
		reserved("watch-catchup", "scans, one per worker"),
	}}
}

// expireStage decides when leases run out.
func expireStage() loop {
	return loop{name: "expire", run: func(m *Member) runFunc { return m.expire.Run }, sends: []Edge{
		refusable("revoker", "leases to revoke"),
		reserved("expire-confirmer", "leadership checks, one at a time"),
	}}
}
