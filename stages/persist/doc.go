// Package persist makes Raft's entries, hard state and snapshots durable.
//
//   - Owns: the log's segments (wal) and the snapshot files (snap), and every fsync of them.
//   - Receives: Append and Checkpoint from replicate; Reread, which a reader beside the stage serves.
//   - Emits: Ack to replicate, with the number of completed Appends and their responses; Rereadings, with the entries
//     that a Reread requested.
//   - Invariants: a response is released only when everything before it that must be durable is durable. Records keep
//     the order of their messages. Every Append is acknowledged, in order. The commit index in the log never decreases.
//     The first failed write or sync ends the stage, without a retry. Purge leaves the segments from which
//     entries may be reread.
//   - When full: replicate holds the messages that it has no credit for, in one pending batch of its own.
//   - Restart: wal.Recover returns everything that was acknowledged; see runtime/start/bootstrap.
//
// All queued messages are written as one batch, which is synced at most once: if it has entries, a changed term or
// vote, a snapshot, or Sync. Any other hard state, which changes only the commit index, is buffered. It reaches the
// disk with the next write, and always before a later snapshot record.
//
// After a slow sync, the next one may wait briefly for the clients that the slow one has served (core_linger.go).
package persist
