// Package archive is the stage that copies a cluster's committed log and base snapshots to an object store.
//
// Every member runs it, and one at a time uploads. Entries are read back from the WAL, so a backlog takes no memory,
// and any member can take over from the end of the archive.
//
//   - Owns: the name of the cluster's history, the ages of its bases, and the revision and time of the entries that are
//     not yet archived.
//   - Receives: marks from apply, each the end of a group of applied entries.
//   - Emits: objects to the store, and its status to the peers.
//   - Invariants: only applied entries are uploaded, and nothing while the member is fenced. A chain is continued only
//     if its last entry is in this member's log. No WAL segment is kept for the archive. Neither a wall clock nor a
//     failed read causes a deletion. A time that is not exact is stored with its bounds.
//   - When full: a mark replaces the one before it, which makes times coarser. apply never waits. If the WAL no longer
//     has the next entry, a new chain starts.
//   - Restart: the history's name and the ages are in files. The position is found by listing the store.
package archive
