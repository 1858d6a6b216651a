// Package runtime declares the six stages of a member, and supervises them. stages.go lists them with their edges:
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
// # The packages below
//
//   - member builds the stages and everything around them, and has the table of all supervised goroutines.
//   - start has whatever precedes serving: recovery, founding, joining and the checks of the data directory.
//   - workers has whatever runs beside the stages.
//   - settings declares every setting, and changes the tunable ones.
//   - backup has the backups and the archive. restore, doctor and dbcheck work on the files of a stopped member.
//   - reconfig checks membership changes, shares parses the admission rules, and acts turns large deletions into events.
//   - peercall calls the peers outside Raft, and address compares network addresses.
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
//  2. Declare it and its edges in stages.go. In package member, give it a meter in newMeters and meters.all, build it in
//     Member.build, connect it in adapters.go, and give it a place in stageLoops and in Member.drain. Add its mailbox as
//     package mailboxes describes, and its Gates to Member.meterGates.
//  3. Add it to words.js and map.js in server/features/diagnosis/statuspage/page, and to section 1 of design.md.
//  4. For a span, follow Persist from tracing.Trails through package tracer: Story, parts.go, spans_stages.go and
//     verdict.go. Map its verdict in internal/cause. No test notices a missing span, so add one to tests/observe.
package runtime
