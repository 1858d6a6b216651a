package member

import (
	"context"

	"sluice/internal/condition"
	"sluice/mailbox"
	"sluice/runtime/start/join"
	"sluice/stages/watch"
)

type runFunc = func(context.Context) error

// loop is a named goroutine of a member and its outgoing edges.
//
// The tests observe the mailboxes and fail on a blocking send that is missing from sends.
type loop struct {
	name  string
	run   func(*Member) runFunc         // nil for a goroutine that its stage starts
	pool  func(*Member) []*watch.Worker // instead of run, for several goroutines with the same edges
	sends []Edge                        // without From
	// finding is how an operator hears that a worker cannot do its job. A stage needs none: it stops the member.
	finding condition.Kind
}

// stops is the finding of a worker whose only failure stops the member.
const stops = condition.Unreachable

func (l loop) start(m *Member) {
	switch {
	case l.run != nil:
		m.loops.run(l.name, l.run(m))
	case l.pool != nil:
		for _, w := range l.pool(m) {
			m.loops.run(w.Name(), w.Run)
		}
	}
}

// blocking is an edge whose sender waits for the receiver. Blocking edges must not form a cycle.
func blocking(to, what string) Edge { return Edge{To: to, What: what, Full: mailbox.Wait} }

// reserved is an edge that always has room, because the sender holds a credit or responds to a request.
func reserved(to, what string) Edge {
	return Edge{To: to, What: what, Full: mailbox.Refuse, Reserved: true}
}

// reservedOrDropped is a reserved edge that duplicates could fill. The message is then dropped and counted.
func reservedOrDropped(to, what string) Edge {
	return Edge{To: to, What: what, Full: mailbox.Drop, Reserved: true}
}

// refusable is an edge whose sender handles a full mailbox itself.
func refusable(to, what string) Edge { return Edge{To: to, What: what, Full: mailbox.Refuse} }

// latest is an edge on which a new message replaces the pending one.
func latest(to, what string) Edge { return Edge{To: to, What: what, Full: mailbox.Latest} }

// The table of loops has three parts, which Member.Start runs in this order: stageLoops, workerLoops and networkLoops.
// It lists the loops that the member supervises, not every goroutine of the process:
//
//   - A loop may start goroutines of its own, such as propose's forwarder or those of a peer connection.
//   - server/daemon starts what does not touch the stages: the listeners, the tracer, the count of file descriptors and
//     the Hooks.Run of each optional feature.

// stageLoops returns the stages, whose rows are in stages.go, and the loops that serve them. They are in start order,
// from the end of the pipeline to its beginning.
func stageLoops() []loop {
	return []loop{
		{name: "backend", run: func(m *Member) runFunc { return m.backend.Run }, sends: []Edge{
			latest("apply", "requests to seal"),
		}},
		{name: "backend-defrag", sends: []Edge{
			blocking("backend", "copy rounds, the switch to the new file"),
		}},
		watchStage(),
		{name: "watch-catchup", pool: func(m *Member) []*watch.Worker { return m.watch.Workers() }, sends: []Edge{
			blocking("watch", "scanned history"),
		}},
		expireStage(),
		{name: "expire-confirmer", run: func(m *Member) runFunc { return m.expire.Confirmer().Run }, sends: []Edge{
			blocking("propose", "read barriers"),
			blocking("expire", "confirmations"),
		}},
		{name: "revoker", run: func(m *Member) runFunc { return m.revoker.Run }, sends: []Edge{
			blocking("propose", "revocations, lease checkpoints"),
		}},
		{name: "archive", run: func(m *Member) runFunc { return m.workers.RunArchive }, sends: []Edge{
			blocking("propose", "read barriers"),
			blocking("apply", "requests to seal"),
			blocking("backend", "requests to pin the database"),
		}},
		applyStage(),
		{name: "apply-compactor", run: func(m *Member) runFunc { return m.apply.RunCompactor }, sends: []Edge{
			blocking("apply", "deletions"),
		}},
		{name: "apply-flusher", run: func(m *Member) runFunc { return m.apply.RunFlusher }, sends: []Edge{
			blocking("backend", "flushes"),
			blocking("apply", "completed flushes"),
		}},
		{name: "apply-recaller", run: func(m *Member) runFunc { return m.apply.RunRecaller }, sends: []Edge{
			blocking("apply", "loaded values"),
		}},
		persistStage(),
		{name: "persist-prepare", run: func(m *Member) runFunc { return m.persist.Prepare }},
		{name: "persist-reader", run: func(m *Member) runFunc { return m.persist.Reread }, sends: []Edge{
			reserved("replicate", "reread entries"),
		}},
		{name: "persist-purge", run: func(m *Member) runFunc { return m.persist.Purge }},
		replicateStage(),
		proposeStage(),
	}
}

// workerLoops returns the workers that start after the stages.
func workerLoops() []loop {
	return []loop{
		{name: "file-watcher", finding: stops, run: func(m *Member) runFunc { return m.watchFiles }, sends: []Edge{
			blocking("backend", "file checks"),
		}},
		{name: "clock", finding: stops, run: func(m *Member) runFunc { return m.tick }, sends: []Edge{
			latest("propose", "ticks"),
			latest("replicate", "ticks"),
			latest("expire", "ticks"),
			latest("watch", "ticks"),
		}},
		{name: "alarmer", finding: condition.Alarm, run: func(m *Member) runFunc { return m.runAlarms }, sends: []Edge{
			blocking("propose", "NOSPACE alarms"),
		}},
		{
			name: "space-watcher", finding: condition.Volume,
			run: func(m *Member) runFunc { return m.space.Run },
			sends: []Edge{
				latest("space-alarmer", "requests to review the alarm"),
			},
		},
		{
			name: "space-alarmer", finding: condition.Volume,
			run: func(m *Member) runFunc { return m.space.RunAlarm },
			sends: []Edge{
				blocking("propose", "NOSPACE alarms"),
			},
		},
		{name: "fence-keeper", finding: condition.Fenced, run: func(m *Member) runFunc { return m.fence.Run }},
		{
			name: "value-guard", finding: condition.ChangedValue,
			run: func(m *Member) runFunc { return m.workers.RunGuard },
		},
		{
			name: "auto-defrag", finding: condition.Defrag,
			run: func(m *Member) runFunc { return m.workers.RunAutoDefrag },
			sends: []Edge{
				blocking("propose", "read barriers, NOSPACE alarms"),
				blocking("backend-defrag", "defragmentation requests"),
			},
		},
		{
			name: "auto-compact", finding: condition.EarlyCompaction,
			run: func(m *Member) runFunc { return m.workers.AutoCompact() },
			sends: []Edge{
				blocking("propose", "compactions"),
			},
		},
		{name: "compactor", finding: condition.Quota, run: func(m *Member) runFunc { return m.runCompactor }, sends: []Edge{
			blocking("propose", "compactions"),
		}},
		{
			name: "backups", finding: condition.Backup,
			run: func(m *Member) runFunc { return m.workers.Backups() },
			sends: []Edge{
				blocking("propose", "read barriers"),
				blocking("apply", "requests to seal"),
				blocking("backend", "requests to pin the database"),
			},
		},
		{
			name: "restore-checker", finding: condition.Unrestorable,
			run: func(m *Member) runFunc { return m.workers.RestoreCheck() },
			sends: []Edge{
				blocking("propose", "read barriers"),
			},
		},
		{
			name: "restore-marker", finding: condition.Unrestorable,
			run: func(m *Member) runFunc { return m.workers.RestoreMarker() },
		},
		{
			name: "lease-suspender", finding: stops,
			run: func(m *Member) runFunc { return m.suspender.Run },
			sends: []Edge{
				blocking("expire", "leadership changes"),
			},
		},
		{
			name: "step-down", finding: stops,
			run: func(m *Member) runFunc { return m.leadership.RunStepDown },
			sends: []Edge{
				blocking("replicate", "leadership transfers, probes of the peers' disks"),
			},
		},
		{
			name: "handover", finding: stops,
			run: func(m *Member) runFunc { return m.leadership.RunHandover },
			sends: []Edge{
				blocking("replicate", "leadership transfers"),
			},
		},
		{
			name: "isolation-watcher", finding: condition.NoLeader,
			run: func(m *Member) runFunc { return m.watchIsolation },
		},
		{name: "publisher", finding: stops, run: guardedPublisher, sends: []Edge{
			blocking("propose", "member attributes, cluster version"),
		}},
		{
			name: "history-comparer", finding: condition.Fenced,
			run: func(m *Member) runFunc { return m.comparison.Run },
			sends: []Edge{
				blocking("propose", "member attributes"),
			},
		},
		{name: "versions", finding: stops, run: func(m *Member) runFunc { return m.versions.Run }, sends: []Edge{
			blocking("propose", "cluster version, end of a downgrade"),
		}},
		{
			name: "corruption", finding: condition.Alarm,
			run: func(m *Member) runFunc { return m.corruption.Run },
			sends: []Edge{
				blocking("propose", "read barriers, CORRUPT alarms"),
			},
		},
		{
			name: "scrubber", finding: condition.Scrub,
			run: func(m *Member) runFunc { return m.workers.Scrubber.Run },
			sends: []Edge{
				blocking("propose", "no-ops of scrub rounds"),
				latest("scrub-reader", "slices to check"),
			},
		},
		{
			name: "scrub-reader", finding: condition.Scrub,
			run: func(m *Member) runFunc { return m.workers.Scrubber.RunReader },
			sends: []Edge{
				blocking("scrubber", "digests"),
			},
		},
		{name: "usage-sampler", finding: stops, run: func(m *Member) runFunc { return m.runPrefixes }, sends: []Edge{
			blocking("propose", "read barriers"),
		}},
		{name: "leaver", finding: stops, run: func(m *Member) runFunc {
			self := m.cfg.self(m.boot.ClusterID, m.Tables().Members)
			return m.directory.IfSuperseded(m.leadership.RunRemoval, m.ready, self.Superseded)
		}, sends: []Edge{
			blocking("replicate", "leadership transfers"),
		}},
		{name: "promoter", finding: stops, run: func(m *Member) runFunc { return m.workers.Roles.Run }, sends: []Edge{
			blocking("replicate", "automatic membership changes"),
		}},
	}
}

// networkLoops returns the workers that only a member with a Network runs.
func networkLoops() []loop {
	return []loop{
		{
			name: "haste", finding: stops,
			run: func(m *Member) runFunc { return m.leadership.RunTickAdvance },
			sends: []Edge{
				blocking("replicate", "election ticks"),
			},
		},
		{name: "status-poller", finding: stops, run: func(m *Member) runFunc { return m.workers.Board.Run }},
		{name: "old-peer-watcher", finding: stops, run: oldPeerWatcher},
		{
			name: "repair-requester", finding: condition.Repairing,
			run: func(m *Member) runFunc { return m.workers.RunRepairRequester },
		},
		{name: "disk-watcher", finding: condition.Slow, run: func(m *Member) runFunc { return m.disk.Run }},
		{name: "service-watcher", finding: condition.Stalled, run: func(m *Member) runFunc { return m.service.Run }},
		{name: "list-watcher", finding: condition.OtherCluster, run: func(m *Member) runFunc {
			return join.Rivals{
				Env: m.env, Name: m.cfg.Name, InitialCluster: m.cfg.InitialCluster, ClusterID: m.boot.ClusterID,
				Members: m.net.Members, Cluster: m.cfg.Neighbours.Cluster,
			}.Run
		}},
		{name: "lineage-keeper", finding: condition.OtherCluster, run: func(m *Member) runFunc {
			return m.directory.IfSecondCluster(m.net.lineage.Run)
		}, sends: []Edge{
			blocking("propose", "read barriers"),
		}},
		{name: "catch-up", finding: stops, run: func(m *Member) runFunc {
			return func(ctx context.Context) error { return newCatchUp(m).Run(ctx, m.env) }
		}},
		{name: "restore-guard", finding: stops, run: func(m *Member) runFunc { return m.restoreGuard.Run }},
		{
			name: "failover", finding: stops,
			run: func(m *Member) runFunc { return m.leadership.RunFailover },
			sends: []Edge{
				blocking("replicate", "campaigns"),
			},
		},
		{
			name: "snapshots", finding: condition.Behind,
			run: func(m *Member) runFunc { return m.snapshots.Run },
			sends: []Edge{
				blocking("apply", "requests to seal"),
				blocking("backend", "requests to pin the database"),
				blocking("replicate", "snapshots"),
			},
		},
		{name: "images", finding: stops, run: func(m *Member) runFunc { return m.snapshots.RunSweeper }, sends: []Edge{
			blocking("replicate", "snapshot withdrawals"),
		}},
		{
			name: "network", finding: condition.Unreachable,
			run: func(m *Member) runFunc { return m.net.outer.Run },
			sends: []Edge{
				blocking("replicate", "raft messages, connection events"),
				blocking("expire", "forwarded renewals"),
				blocking("propose", "no-ops for a peer's repair"),
				blocking("apply", "requests to seal"),
				blocking("backend", "requests to pin the database"),
				latest("leaver", "this member's removal"),
				latest("lineage-keeper", "the peers' records"),
			},
		},
	}
}

// callers stands for the goroutines that call a Member's methods. The member does not start them.
func callers() loop {
	return loop{name: "rpc", sends: []Edge{
		blocking("propose", "requests, read barriers"),
		blocking("replicate", "leadership transfers, status requests, settings"),
		blocking("apply", "requests to seal"),
		blocking("watch", "create, cancel and progress requests"),
		refusable("watch", "reads of the revision"),
		blocking("expire", "renewals, lease queries"),
		blocking("backend", "hash and snapshot requests"),
		blocking("backend-defrag", "defragmentation requests"),
	}}
}
