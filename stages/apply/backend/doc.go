// Package backend keeps the applied state in one bbolt file of etcd's schema
// (contract/disk-and-peer.md section 4).
//
//   - Owns: the file, its lock and its transactions; the buffers of changes that are not in it yet.
//   - Receives: changes, seals and Install from apply; requests for Flush, Hash, Snapshot and Defragment from any
//     goroutine; the progress of the WAL, through Log.
//   - Emits: tokens in Wanted, to apply; immutable Snapshots.
//   - Invariants: changes reach the file in one transaction with the index and term of their seal, and only after the
//     WAL has synced that entry. Snapshot streams come from the file, so they are never ahead of the WAL either. A
//     Snapshot shows exactly what was written before its Acquire, through commits, remaps, defragmentations and
//     installs. The file's name always denotes a whole database, which nobody else can lock. Only the writer opens read
//     transactions, between two commits.
//   - When full: two sealed buffers may wait for the writer. SealWanted then says no, so that apply goes on with the
//     current one. Seal waits once that has 64 MiB, or all three have three times BufferBytesMax. The journal of a
//     defragmentation holds seals back too.
//   - Restart: the file is as of its last commit; ConsistentIndex says where the log continues it.
//
// # The sides
//
// Apply's goroutine calls Writer, Acquire, SealWanted, Seal, Install and ConsistentIndex. It looks at SealWanted
// after each batch, and when Wanted yields while it is idle; then it seals at the index that it has applied and
// publishes a view with a fresh Acquire. Both matter: a seal answers whoever demanded one (Hash, Snapshot,
// Defragment, Demand), and a fresh view ends the read transaction of the older one, which a growing file waits for.
// Where it gets ErrStale it publishes, and calls again. For an orderly stop it seals, flushes, releases its view
// and calls Close; for a disk snapshot it seals, and watches Durable or calls Flush.
//
// Run is the writer. A commit that fails, by an error or by a panic of bbolt, ends it with that error: nothing
// more is written, Seal and Flush return it, and the member must stop. Snapshots can still be read.
//
// Any goroutine reads a Snapshot that it holds.
//
// # Snapshot streams
//
// An open read transaction keeps bbolt from reusing freed pages and from growing its mapping. A SnapshotStream is read
// at somebody else's pace, so the backend evicts one that becomes expensive: it moves the stream to a temporary file
// and ends the transaction. Its reader notices nothing. If the volume has no room for that, only a stalled stream ends.
//
// A stream is expensive once the file's growth reaches a quarter of the room below the quota or on the volume, or 64
// MiB and the stream's own size, or once the mapping must grow. The temporary file needs 64 MiB more above the volume's
// reserve, and is dropped within 32 MiB of it. A stream is stalled after 2 s without a read.
//
// # Damage
//
// bbolt trusts its file, so this package checks first: all pages before bbolt opens a file or a snapshot completes, and
// the affected pages before each commit. Reads do not use bbolt's cursors but package boltfile, which checks each
// reference that it follows. The first damage that any goroutine finds ends Run with a *DamageError.
//
// A start, an install and an outgoing snapshot or backup check all of the following. A received snapshot is checked for
// pages, buckets and checksum, and rejected without stopping the member.
//
//   - Pages: number, type, size, element layout, key order, agreement with the parent, cycles, double references and
//     the stored freelist. A memory fault inside the mapping also counts as damage.
//   - Buckets: all ten exist. Members, leases, users and roles decode and match their keys.
//   - Records: each decodes, has no unknown field, and has the mod revision of its key. Above the compaction revision,
//     no revision is missing, and versions and create revisions continue from one record of a key to the next.
//   - Checksum: each commit stores a CRC-32 of the consistent index, the last and the compaction revisions, membership,
//     alarms and authentication settings. It is the sequence number of bucket meta, which etcd ignores. A file last
//     written by another program has none until the first commit.
//
// Each commit also stores a [RecordSum], and a sum of the users, roles and leases. A mismatch with either does not stop
// the member: see package mvcc.
//
// One invalid meta page at the start is no damage, because a power loss can cause it. The member uses the previous
// commit, if the log still reaches back to it. If a write fails while the file has an undiscovered damaged page,
// bbolt's rollback can panic; the next start then reports the damage.
//
// # Choices
//
// A start reads the file once, in order, into a second mapping that it keeps until the index is loaded. Pages that
// have been read stay mapped. They are page cache either way, and a kernel that reclaims idle cache spares mapped pages.
// A file that does not fit in the page cache is read twice if PrepareRestart stored its freelist, and otherwise four or
// five times: see walkOrder.
//
// A new file is built under a temporary name and linked into place, so an empty file is never ours and is
// refused: taking it for a new database would hide that the old one was lost.
//
// Freed pages that wait for older readers are not counted as in use.
package backend
