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
//
// # Changed values
//
// A Guard acts on stored values that no longer match their checksums.
//
// The store never serves such a value. The Guard names it in the log, and remembers it across restarts, because a
// start computes the checksums from the file. It fences the member while another voter can serve in its place. A member
// without one keeps serving its sound keys, so that the bad one can be overwritten or deleted. A value is forgotten
// once no read can reach it, or it is sound again.
//
// Any other difference between the database and the index, such as a changed key, fences the member on the same
// condition. It is forgotten after a clean scrub pass or a received snapshot. Only its fence survives a restart.
//
// Damage from before a start shows as a mismatch with the database's sum of checksums, which names no value. The member
// is then fenced until a scrub pass has compared it with other voters, or the operator accepts or replaces the data.
package fence
