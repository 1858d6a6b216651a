// Package compactor periodically discards history that is older than a given time or number of revisions.
//
//   - Owns: the revisions of the last period, and the last revision that was compacted.
//   - Receives: the time, the store's revision, and whether this member leads.
//   - Emits: compactions, proposed like a client's.
//   - Invariants: it never compacts a revision that the retention still covers. Only the leader compacts, but every
//     member records revisions, so a new leader continues without a pause.
//   - When full: a compaction that fails is retried at the next tick.
//   - Restart: holds nothing durable; the period starts again.
//
// Rule: contract/operations.md 8.2.
package compactor
