// Package repair replaces a member's database with a copy from a peer, the donor. The member keeps its ID. It keeps
// its term and vote too, unless the donor's term is higher.
//
// A repair runs at start-up, before raft, which ignores snapshots at or below its commit index. The package has four
// parts:
//
//   - Requester restarts a running member whose database was outvoted or found damaged.
//   - Arbiter, on the leader, allows one such restart at a time.
//   - Donor streams a member's database to a peer.
//   - Open downloads and installs the copy.
//
// The commit point of a repair is one synced write to the log: a snapshot record and a hard state. Before it, log and
// database are unchanged. After it, the directory looks like that of a member that crashed while it installed a
// received snapshot, so etcd can open it too.
//
// # Steps
//
//  1. Open the log. If synced records are lost, exit: the member may have forgotten a vote.
//  2. Find peers in the fence marker, the log, the newest .snap file and --initial-cluster.
//  3. The donor commits no-ops, at least one, until it has applied an entry beyond the end of the member's log. Every
//     entry that the member has acknowledged is then in the copy, or can never be committed.
//  4. Download the copy. Verify its SHA-256 checksum, pages, records and index, and that it lists the member.
//  5. Commit. If the donor's term is higher, the member takes it with no vote, and so rejects a deposed leader whose
//     entries conflict with the copy.
//  6. Rename the old database to db.before-repair, and the copy to db.
//  7. Start fenced, until a scrub pass agrees with a majority.
//
// After a crash before step 5 the repair starts again. After a later one, the next start finishes it, even without
// --auto-repair. A donor serves one download at a time, and an interrupted one starts from the beginning. Locks,
// permissions, full disks and newer storage versions start no repair.
package repair
