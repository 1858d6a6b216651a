package member

import (
	"context"

	"sluice/internal/condition"
	"sluice/runtime"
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
	sends []runtime.Edge                // without From
	// finding is how an operator hears that a worker cannot do its job. A stage needs none: it stops the member.
	finding condition.Kind
}

// stops is the finding of a worker whose only failure stops the member.
const stops = condition.Unreachable

func (l loop) start(m *Member) {
	switch {
	case l.run != nil:
		m.loops.Run(l.name, l.run(m))
	case l.pool != nil:
		for _, w := range l.pool(m) {
			m.loops.Run(w.Name(), w.Run)
		}
	}
}

// stage is the row of one of the six stages, which package runtime declares.
func stage(s runtime.Stage, run func(*Member) runFunc) loop {
	return loop{name: s.Name, run: run, sends: s.Sends}
}

// The table of loops has three parts, which Member.Start runs in this order: stageLoops, workerLoops and networkLoops.
// It lists the loops that the member supervises, not every goroutine of the process:
//
//   - A loop may start goroutines of its own, such as propose's forwarder or those of a peer connection.
//   - server/daemon starts what does not touch the stages: the listeners, the tracer, the count of file descriptors and
//     the Hooks.Run of each optional feature.

// stageLoops returns the stages and the loops that serve them. They are in start order, from the end of the
// pipeline to its beginning.
func stageLoops() []loop {
	return []loop{
		{name: "backend", run: func(m *Member) runFunc { return m.backend.Run }, sends: []runtime.Edge{
			runtime.Latest("apply", "requests to seal"),
		}},
		{name: "backend-defrag", sends: []runtime.Edge{
			runtime.Blocking("backend", "copy rounds, the switch to the new file"),
		}},
		stage(runtime.Watch(), func(m *Member) runFunc { return m.watch.Run }),
		{name: "watch-catchup", pool: func(m *Member) []*watch.Worker { return m.watch.Workers() }, sends: []runtime.Edge{
			runtime.Blocking("watch", "scanned history"),
		}},
		stage(runtime.Expire(), func(m *Member) runFunc { return m.expire.Run }),
		{name: "expire-confirmer", run: func(m *Member) runFunc { return m.expire.Confirmer().Run }, sends: []runtime.Edge{
			runtime.Blocking("propose", "read barriers"),
			runtime.Blocking("expire", "confirmations"),
		}},
		{name: "revoker", run: func(m *Member) runFunc { return m.revoker.Run }, sends: []runtime.Edge{
			runtime.Blocking("propose", "revocations, lease checkpoints"),
		}},
		{name: "archive", run: func(m *Member) runFunc { return m.runArchive }, sends: []runtime.Edge{
			runtime.Blocking("propose", "read barriers"),
			runtime.Blocking("apply", "requests to seal"),
			runtime.Blocking("backend", "requests to pin the database"),
		}},
		stage(runtime.Apply(), func(m *Member) runFunc { return m.apply.Run }),
		{name: "apply-compactor", run: func(m *Member) runFunc { return m.apply.RunCompactor }, sends: []runtime.Edge{
			runtime.Blocking("apply", "deletions"),
		}},
		{name: "apply-flusher", run: func(m *Member) runFunc { return m.apply.RunFlusher }, sends: []runtime.Edge{
			runtime.Blocking("backend", "flushes"),
			runtime.Blocking("apply", "completed flushes"),
		}},
		{name: "apply-recaller", run: func(m *Member) runFunc { return m.apply.RunRecaller }, sends: []runtime.Edge{
			runtime.Blocking("apply", "loaded values"),
		}},
		stage(runtime.Persist(), func(m *Member) runFunc { return m.persist.Run }),
		{name: "persist-prepare", run: func(m *Member) runFunc { return m.persist.Prepare }},
		{name: "persist-reader", run: func(m *Member) runFunc { return m.persist.Reread }, sends: []runtime.Edge{
			runtime.Reserved("replicate", "reread entries"),
		}},
		{name: "persist-purge", run: func(m *Member) runFunc { return m.persist.Purge }},
		stage(runtime.Replicate(), func(m *Member) runFunc {
			return m.directory.IfRolledBack(m.replicate.Run, m.net.explainContradiction, func() uint64 {
				return max(m.replicate.Standing().Term, m.boot.HardState.Term)
			})
		}),
		stage(runtime.Propose(), func(m *Member) runFunc { return m.propose.Run }),
	}
}

// workerLoops returns the workers that start after the stages.
func workerLoops() []loop {
	return []loop{
		{name: "file-watcher", finding: stops, run: func(m *Member) runFunc { return m.watchFiles }, sends: []runtime.Edge{
			runtime.Blocking("backend", "file checks"),
		}},
		{name: "clock", finding: stops, run: func(m *Member) runFunc { return m.tick }, sends: []runtime.Edge{
			runtime.Latest("propose", "ticks"),
			runtime.Latest("replicate", "ticks"),
			runtime.Latest("expire", "ticks"),
			runtime.Latest("watch", "ticks"),
		}},
		{name: "alarmer", finding: condition.Alarm, run: func(m *Member) runFunc { return m.runAlarms }, sends: []runtime.Edge{
			runtime.Blocking("propose", "NOSPACE alarms"),
		}},
		{
			name: "quota-curer", finding: condition.Alarm,
			run: func(m *Member) runFunc { return m.runQuotaCure },
			sends: []runtime.Edge{
				runtime.Blocking("propose", "ends of NOSPACE alarms"),
			},
		},
		{
			name: "space-watcher", finding: condition.Volume,
			run: func(m *Member) runFunc { return m.space.Run },
			sends: []runtime.Edge{
				runtime.Latest("space-alarmer", "requests to review the alarm"),
			},
		},
		{
			name: "space-alarmer", finding: condition.Volume,
			run: func(m *Member) runFunc { return m.space.RunAlarm },
			sends: []runtime.Edge{
				runtime.Blocking("propose", "NOSPACE alarms"),
			},
		},
		{name: "fence-keeper", finding: condition.Fenced, run: func(m *Member) runFunc { return m.fence.Run }},
		{
			name: "value-guard", finding: condition.ChangedValue,
			run: func(m *Member) runFunc { return m.runGuard },
		},
		{
			name: "auto-defrag", finding: condition.Defrag,
			run: func(m *Member) runFunc { return m.runAutoDefrag },
			sends: []runtime.Edge{
				runtime.Blocking("propose", "read barriers, NOSPACE alarms"),
				runtime.Blocking("backend-defrag", "defragmentation requests"),
			},
		},
		{
			name: "auto-compact", finding: condition.EarlyCompaction,
			run: func(m *Member) runFunc { return m.autoCompact() },
			sends: []runtime.Edge{
				runtime.Blocking("propose", "compactions"),
			},
		},
		{name: "compactor", finding: condition.Quota, run: func(m *Member) runFunc { return m.runCompactor }, sends: []runtime.Edge{
			runtime.Blocking("propose", "compactions"),
		}},
		{
			name: "backups", finding: condition.Backup,
			run: func(m *Member) runFunc { return m.backups() },
			sends: []runtime.Edge{
				runtime.Blocking("propose", "read barriers"),
				runtime.Blocking("apply", "requests to seal"),
				runtime.Blocking("backend", "requests to pin the database"),
			},
		},
		{
			name: "restore-checker", finding: condition.Unrestorable,
			run: func(m *Member) runFunc { return m.restoreCheck() },
			sends: []runtime.Edge{
				runtime.Blocking("propose", "read barriers"),
			},
		},
		{
			name: "restore-marker", finding: condition.Unrestorable,
			run: func(m *Member) runFunc { return m.restoreMarker() },
		},
		{
			name: "lease-suspender", finding: stops,
			run: func(m *Member) runFunc { return m.suspender.Run },
			sends: []runtime.Edge{
				runtime.Blocking("expire", "leadership changes"),
			},
		},
		{
			name: "step-down", finding: stops,
			run: func(m *Member) runFunc { return m.leadership.RunStepDown },
			sends: []runtime.Edge{
				runtime.Blocking("replicate", "leadership transfers, probes of the peers' disks"),
			},
		},
		{
			name: "handover", finding: stops,
			run: func(m *Member) runFunc { return m.leadership.RunHandover },
			sends: []runtime.Edge{
				runtime.Blocking("replicate", "leadership transfers"),
			},
		},
		{
			name: "isolation-watcher", finding: condition.NoLeader,
			run: func(m *Member) runFunc { return m.watchIsolation },
		},
		{name: "publisher", finding: stops, run: guardedPublisher, sends: []runtime.Edge{
			runtime.Blocking("propose", "member attributes, cluster version"),
		}},
		{
			name: "history-comparer", finding: condition.Fenced,
			run: func(m *Member) runFunc { return m.comparison.Run },
			sends: []runtime.Edge{
				runtime.Blocking("propose", "member attributes"),
			},
		},
		{name: "versions", finding: stops, run: func(m *Member) runFunc { return m.versions.Run }, sends: []runtime.Edge{
			runtime.Blocking("propose", "cluster version, end of a downgrade"),
		}},
		{
			name: "corruption", finding: condition.Alarm,
			run: func(m *Member) runFunc { return m.corruption.Run },
			sends: []runtime.Edge{
				runtime.Blocking("propose", "read barriers, CORRUPT alarms"),
			},
		},
		{
			name: "scrubber", finding: condition.Scrub,
			run: func(m *Member) runFunc { return m.scrubber.Run },
			sends: []runtime.Edge{
				runtime.Blocking("propose", "no-ops of scrub rounds"),
				runtime.Latest("scrub-reader", "slices to check"),
			},
		},
		{
			name: "scrub-reader", finding: condition.Scrub,
			run: func(m *Member) runFunc { return m.scrubber.RunReader },
			sends: []runtime.Edge{
				runtime.Blocking("scrubber", "digests"),
			},
		},
		{name: "usage-sampler", finding: stops, run: func(m *Member) runFunc { return m.runPrefixes }, sends: []runtime.Edge{
			runtime.Blocking("propose", "read barriers"),
		}},
		{name: "leaver", finding: stops, run: func(m *Member) runFunc {
			self := m.cfg.self(m.boot.ClusterID, m.Tables().Members)
			return m.directory.IfSuperseded(m.leadership.RunRemoval, m.ready, self.Superseded)
		}, sends: []runtime.Edge{
			runtime.Blocking("replicate", "leadership transfers"),
		}},
		{name: "promoter", finding: stops, run: func(m *Member) runFunc { return m.roles.Run }, sends: []runtime.Edge{
			runtime.Blocking("replicate", "automatic membership changes"),
		}},
	}
}

// networkLoops returns the workers that only a member with a Network runs.
func networkLoops() []loop {
	return []loop{
		{
			name: "haste", finding: stops,
			run: func(m *Member) runFunc { return m.leadership.RunTickAdvance },
			sends: []runtime.Edge{
				runtime.Blocking("replicate", "election ticks"),
			},
		},
		{name: "status-poller", finding: stops, run: func(m *Member) runFunc { return m.board.Run }},
		{name: "old-peer-watcher", finding: stops, run: oldPeerWatcher},
		{
			name: "repair-requester", finding: condition.Repairing,
			run: func(m *Member) runFunc { return m.runRepairRequester },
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
		}, sends: []runtime.Edge{
			runtime.Blocking("propose", "read barriers"),
		}},
		{name: "catch-up", finding: stops, run: func(m *Member) runFunc {
			return func(ctx context.Context) error { return newCatchUp(m).Run(ctx, m.env) }
		}},
		{name: "restore-guard", finding: stops, run: func(m *Member) runFunc { return m.restoreGuard.Run }},
		{
			name: "failover", finding: stops,
			run: func(m *Member) runFunc { return m.leadership.RunFailover },
			sends: []runtime.Edge{
				runtime.Blocking("replicate", "campaigns"),
			},
		},
		{
			name: "snapshots", finding: condition.Behind,
			run: func(m *Member) runFunc { return m.snapshots.Run },
			sends: []runtime.Edge{
				runtime.Blocking("apply", "requests to seal"),
				runtime.Blocking("backend", "requests to pin the database"),
				runtime.Blocking("replicate", "snapshots"),
			},
		},
		{name: "images", finding: stops, run: func(m *Member) runFunc { return m.snapshots.RunSweeper }, sends: []runtime.Edge{
			runtime.Blocking("replicate", "snapshot withdrawals"),
		}},
		{
			name: "network", finding: condition.Unreachable,
			run: func(m *Member) runFunc { return m.net.outer.Run },
			sends: []runtime.Edge{
				runtime.Blocking("replicate", "raft messages, connection events"),
				runtime.Blocking("expire", "forwarded renewals"),
				runtime.Blocking("propose", "no-ops for a peer's repair"),
				runtime.Blocking("apply", "requests to seal"),
				runtime.Blocking("backend", "requests to pin the database"),
				runtime.Latest("leaver", "this member's removal"),
				runtime.Latest("lineage-keeper", "the peers' records"),
			},
		},
	}
}

// callers stands for the goroutines that call a Member's methods. The member does not start them.
func callers() loop {
	return loop{name: "rpc", sends: []runtime.Edge{
		runtime.Blocking("propose", "requests, read barriers"),
		runtime.Blocking("replicate", "leadership transfers, status requests, settings"),
		runtime.Blocking("apply", "requests to seal"),
		runtime.Blocking("watch", "create, cancel and progress requests"),
		runtime.Refusable("watch", "reads of the revision"),
		runtime.Blocking("expire", "renewals, lease queries"),
		runtime.Blocking("backend", "hash and snapshot requests"),
		runtime.Blocking("backend-defrag", "defragmentation requests"),
	}}
}
