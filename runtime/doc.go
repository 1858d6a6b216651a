// Package runtime wires and supervises one member. It builds the stages, connects their mailboxes, starts receivers
// before senders, and stops them in the order of the data flow. A stage that fails or panics stops the member, because
// its state may be half changed; the next start recovers from the disk.
//
// open.go has the steps of a start. member.go builds the stages, components.go the workers around them, and
// admission.go the chain that admits a write. wiring.go lists every goroutine and its outgoing edges; both Start and
// Edges read that table. The logic lives in internal packages:
//
//   - bootstrap: opening and recovering the data directory, creating or joining a cluster.
//   - join: founding, joining or waiting under --initial-cluster-state=auto.
//   - restorable: the saved states, and the check that a total loss would bring the cluster back.
//   - compat: recognizing the data and peers of an etcd that is too old.
//   - quota: the prefix quotas.
//   - leadership: transfers, failover and the exit of a removed member.
//   - snapshots: snapshots for lagging followers.
//   - monitor: cluster version, corruption, disk stalls and the learners' progress.
//   - leases: forwarding to the leader, and revocation.
//   - system: alarms and member attributes.
//   - space: every decision about disk space.
//   - recovery: builds and runs announce, fence and the packages below it, such as scrub, repair, backup and archive.
//   - restore and doctor: creating and examining the files of a stopped member.
//   - worker and remote: the workers' shared environment, and calls to several peers.
//
// Rule: design.md sections 1 to 3; contract/disk-and-peer.md sections 5 and 7.
package runtime
