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
package repair
