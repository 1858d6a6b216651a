// Package compare checks that a restarted member has the same history as its peers, before it serves linearizable
// calls.
//
// If the members go back to copies of their directories from different moments, the same index and term can hold
// different entries, which Raft cannot detect. Every start publishes the member's attributes through the log, and every
// member takes a fingerprint of its state at that entry. The starting member compares its own with those of its peers,
// together with the sum of the checksums of all readable records. That sum comes from the key index, so no file is
// read.
//
// The outcome of a round is one of these:
//
//   - A majority of the voters agrees. The member serves, and from then on yields only to a majority.
//   - A majority agrees on other data. The member is fenced, as by a scrub.
//   - A peer differs, and there is no majority. The member is fenced as a precaution, until a round or a scrub decides.
//     A member that already serves does not yield to one that does not.
//   - No peer differs. Those that run etcd or an older release cannot be asked, and others may be down. The member
//     serves, and asks each peer once it can respond.
//
// A start waits for a slow peer for one election timeout, plus twice the time that its own sum has taken. A member that
// is asked about a fingerprint that differs from its own begins a round too, because it may be the stray one.
package compare
