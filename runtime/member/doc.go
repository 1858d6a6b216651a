// Package member assembles a member: the six stages of package runtime, and the workers around them.
//
//   - open.go has the steps of a start, and member.go builds, starts and stops the stages.
//   - wiring.go has the table of all loops that the member supervises, with their edges and their start order. Both
//     Start and Edges read it. server/daemon starts the goroutines that do not touch the stages, such as the listeners.
//   - components.go and the files worker_*.go build the workers. Their logic is in the packages of runtime/workers.
//   - admission.go has the chain that admits a write, and tuning.go binds the tunable settings.
//   - facade.go has most of what package rpc calls, and adapters.go what the stages call.
//   - The files stepped*.go build a member without goroutines, for the deterministic simulator.
//
// internal/datadir lists the files that a member adds to etcd's.
//
// # What the table leaves out
//
// Tests check the blocking sends in the table, except those to backend-defrag and scrubber, which use plain channels.
// These connections are not listed there:
//
//   - propose has a second goroutine, the forwarder, which makes its blocking send to replicate.
//   - Callbacks in apply.Config run other components' code on apply's goroutine.
//   - Stages take four mutexes that belong to others. Every stage that records timestamps, including replicate, takes
//     that of a tracing.Trail, under which the tracer searches. persist takes that of pacer.Pacer at each sync. apply
//     takes those of appliedIndex and leases.Suspender; the second is held across a blocking send to expire.
//   - space.Log.Reclaim deletes old WAL segments outside persist.
//
// Rule: design.md sections 1 to 3 and 5; contract/disk-and-peer.md sections 5 and 7.
package member
