// Package fence records that a member's data cannot be trusted.
//
// A Fence is the state of a running member. A Marker is the file that preserves it across restarts. The components
// that serve or act on local data enforce the fence; docs/damage.md says what operators see.
//
// A fenced member campaigns, because it may hold the only complete log. While it leads, no lease is renewed or expires.
// It starts no compaction, defragmentation, backup, membership change or cluster version change and raises no CORRUPT
// alarm, but applies those of other members. Peers' requests for hashes, leases, the downgrade state or a promotion get
// status 503. The peer URL still lists the members, which keeps a peer that lost its data from rejoining under its old
// ID. A member whose membership differs stops instead, because it would miscount quorums.
//
// The marker is JSON: the reason, the time, the cluster and member IDs, the peers' URLs, the progress of a repair and
// the number of failed ones. One that cannot be read or has an unknown version also fences the member. If it cannot be
// written, the fence holds anyway. It is removed at the start if it names another member or cluster, or if the member
// is new.
package fence
