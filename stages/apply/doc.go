// Package apply executes committed entries in order on the replicated state.
//
//   - Owns: the whole replicated state, which is keys and values (mvcc), leases and their keys, users and roles, members,
//     alarms, versions and the applied index; the backend's unsealed buffer. Its three workers, the compactor, the
//     flusher and the recaller, only read and wait for the disk.
//   - Receives: Batch and Install from replicate, in one mailbox; the workers' results in a second one, so that they
//     never take replicate's room; the backend's requests for a seal or a fresh view.
//   - Emits: for each batch, in this order: the published view; lease changes and leadership to expire; events to watch;
//     the published index and the results to propose; the acknowledgement to replicate, with a verdict for each
//     membership change. Sealed buffers to the backend's writer.
//   - Invariants: entries are applied exactly once and without a gap. Those up to the consistent index took effect in
//     the transaction that stored that index, and are skipped. Every entry moves the index, even a read or a refusal.
//     The same entries give the same bytes in every bucket on every member, except for meta and the local parts that
//     the contract names. A view never changes. An entry is synced on a majority, but perhaps not on this member, so
//     apply writes nothing to the disk itself: the backend commits it only once the local WAL has it.
//   - When full: it waits for watch and expire, and for the backend once two buffers are sealed and the third is full.
//     After an absence or in a burst, a follower also waits for the compactions that it has passed (backlog.go).
//     replicate then keeps what it may not send. Results and acknowledgements never wait.
//   - Restart: New rebuilds members, leases, keys, auth and alarms from the backend. Run first sends all leases to
//     expire and the revision to watch. An interrupted compaction resumes. Login tokens are lost.
//
// A compaction commits its deletes whenever they make bbolt rewrite 1 to 8 MiB. It reads only the records that it
// deletes and their neighbours. etcd's hash of a compaction covers the others too, so the index holds the CRC-32C of
// each record, and those are joined.
//
// The rules are in design.md, sections 2 to 5, and contract/disk-and-peer.md, sections 4 to 9.
package apply
