// Package runtime connects the six stages of a member and runs them. stages.go declares them and their edges:
//
//	rpc ─▶ propose ─▶ replicate ═▶ persist
//	          ▲            ║
//	          │            ╚════▶ apply ─▶ watch ─▶ streams
//	          └── results ────────┘   └──▶ expire
//
// A single arrow forward is a send that may block. A double arrow never blocks, because replicate holds credits.
// Results, and the acknowledgements from persist and apply to replicate, flow back into reserved slots.
//
//   - propose admits and batches requests, and returns their results.
//   - replicate runs Raft, which orders and commits the entries.
//   - persist writes and syncs the write-ahead log.
//   - apply executes committed entries and publishes the resulting state.
//   - watch delivers events to watchers.
//   - expire decides when leases run out.
//
// A member starts the stages from the end of the pipeline, and stops them in the order of the data flow. A stage that
// fails or panics stops the member, because its state may be half changed; the next start recovers from the disk.
//
// # Around the stages
//
// open.go has the steps of a start. member.go builds the stages, components.go the workers around them, and
// admission.go the chain that admits a write. wiring.go has the table of the other loops that the member supervises,
// with their edges and the start order; both Start and Edges read it. server/daemon starts the goroutines that do not
// touch the stages, such as the listeners. internal/datadir lists the files that a member adds to etcd's. The logic
// lives in the packages below. start has whatever precedes serving:
//
//   - bootstrap: opening and recovering the data directory, creating or joining a cluster.
//   - join: founding, joining or waiting under --initial-cluster-state=auto.
//   - notice and retired: what a start tells the operator, and the mark of an outdated directory.
//   - lineage: telling apart two clusters with the same IDs.
//   - compat: recognizing the data and peers of an etcd that is too old.
//
// workers has whatever runs beside the stages:
//
//   - compactor and autocompact: compactions by age or revision, and near the quota.
//   - leadership: transfers, failover and the exit of a removed member.
//   - snapshots: snapshots for lagging followers.
//   - monitor: cluster version, corruption, disk stalls and the learners' progress.
//   - leases: forwarding to the leader, and revocation.
//   - system: alarms and member attributes.
//   - space: every decision about disk space.
//   - announce, fence, scrub, repair and others, which package workers itself builds and runs.
//   - worker: their shared environment. runtime/peercall calls several peers at once.
//
// backup has the backups, the archive, and the check that a total loss would bring the cluster back. restore, doctor
// and dbcheck create and examine the files of a stopped member.
//
// # What the table leaves out
//
// Tests check the blocking sends in stages.go and wiring.go, except those to backend-defrag and scrubber, which use
// plain channels. These connections are not listed there:
//
//   - propose has a second goroutine, the forwarder, which makes its blocking send to replicate.
//   - Callbacks in apply.Config run other components' code on apply's goroutine.
//   - Stages take four mutexes that belong to others. Every stage that records timestamps, including replicate, takes
//     that of a tracing.Trail, under which the tracer searches. persist takes that of pacer.Pacer at each sync. apply
//     takes those of appliedIndex and leases.Suspender; the second is held across a blocking send to expire.
//   - space.Log.Reclaim deletes old WAL segments outside persist.
//
// # Adding a stage
//
// Prefer a worker, unless requests pass through it. The hot path does not log or format strings, and pools what it can,
// except Raft entries, which are shared with Raft and immutable. Work whose size a client chooses is done in slices.
// Periodic work uses periodic.NewTicker. Speed never justifies breaking a principle of the design, and a second code
// path or a new dependency between stages must save at least a tenth of the cost of a real load.
//
//  1. Model its package on stages/expire: the contract in doc.go, a pure core.go, and a shell that records a
//     tracing.Stamp for each batch.
//  2. Give it a meter in newMeters and meters.all, build it in Member.build, and connect it in adapters.go. Add its
//     mailbox as package mailboxes describes, and its Gates to Member.meterGates. Declare its edges in stages.go, and
//     give it a place in stageLoops and in Member.drain.
//  3. Add it to words.js and map.js in server/features/diagnosis/statuspage/page, and to section 1 of design.md.
//  4. For a span, follow Persist from tracing.Trails through package tracer: Story, parts.go, spans_stages.go and
//     verdict.go. Map its verdict in internal/cause. No test notices a missing span, so add one to tests/observe.
//
// Rule: design.md sections 1 to 3 and 5; contract/disk-and-peer.md sections 5 and 7.
package member
