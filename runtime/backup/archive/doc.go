// Package archive is the worker that copies a cluster's committed log and base snapshots to an object store.
//
// Every member runs it, and one at a time uploads. Entries are read back from the WAL, so a backlog takes no memory,
// and any member can take over from the end of the archive. Package store repeats a failed request a few times. If it
// still fails, the uploader repeats the whole job after a backoff.
//
//   - Owns: the name of the cluster's history, the ages of its bases, each member's retention, and the revision and
//     time of the entries that are not yet archived.
//   - Receives: marks from apply, each the end of a group of applied entries.
//   - Emits: objects to the store, and its status to the peers.
//   - Invariants: only applied entries are uploaded, and nothing while the member is fenced. A chain is continued only
//     if its last entry is in this member's log. No WAL segment is kept for the archive. Neither a wall clock nor a
//     failed read causes a deletion. A time that is not exact is stored with its bounds.
//   - When full: a mark replaces the one before it, which makes times coarser. apply never waits. If the WAL no longer
//     has the next entry, a new chain starts.
//   - Restart: the history's name, the ages and the retentions are in files. A listing finds the position.
//
// # Uploads
//
// The leader uploads. If it is etcd, has no archive, has failed for 10 s or has waited 45 s for the store, the member
// with the lowest ID does. One whose log continues the archive goes before one that has caught up by a snapshot. Two
// uploaders at once only store some entries twice. A stopping member uploads the rest for up to 3 s. Elections, scrubs
// and logins are uploaded only along with the next change.
//
// Objects hold up to 2 MiB, and shrink down to 16 KiB after an upload that fails or takes 10 s. Entries that were
// applied together are not split, so a store that refuses them causes a new chain. A base pins the database for at most
// 5 minutes without a completed part. Every minute, the uploader lists the newest chain, and uploads again what has
// been missing for a minute or starts a new chain.
//
// A new base follows 10,000 to 40,000 segments, or log of four times the database's size and at least 256 MiB, or the
// first change after a day or half of the retention. That is the longest of any member; members pass on the settings of
// those that are down. Pruning keeps the newest complete base that is older than the retention, and deletes at most
// four bases before it in a pass. Parts without a base go with the chains around them, after at least a day.
//
// While nothing changes, the uploader replaces an idle record after a read barrier, at least every 10 s. Each voter
// also records its own stop. A member that restarts with a backlog dates it with the record and its peers' help.
//
// A new history starts when every member's directory is a copy, by the inode and creation time of member/snap, and when
// the archive ends with an entry that the cluster never committed. A member names a history, or starts to upload to an
// empty one, only after a majority of the voters has responded and none has a later one.
//
// # Simulation
//
// The simulation in the tests runs the real uploader, pruner and restore for one to three members, without consensus or
// the S3 client. Against the list of committed entries with their true times, it checks these properties:
//
//  1. No intact object that a point within the retention needs is deleted.
//  2. A restore equals the model, or fails and names a point. A time may be off by 2 s, and by an error that a clock
//     has had since its member started or keeps for good. The exception is a cluster that has restarted after an
//     orderly stop, and has not reached the store since.
//  3. After four minutes of a healthy status, the newest state can be restored with the current key, less the lag.
//     A restart begins a new period: the lag of older changes then counts from the start.
//  4. Within 15 minutes after the faults, the status is healthy. The number of bases is bounded.
//  5. An encrypted archive gets no plain object unless the operator asks for that.
//  6. Without a loss, every revision within the retention is met, and every time away from a fault. Only one base is
//     much older than the retention.
//
// A seed fixes the faults of the store, the clocks and the cluster, but not the order of goroutines:
//
//	go test -tags long ./runtime/backup/archive -run RestoresWhatItClaims -seeds 10000 -timeout 1h
//	go test -tags long ./runtime/backup/archive -run RestoresWhatItClaims -seed 17 -seeds 1 -narrate
package archive
