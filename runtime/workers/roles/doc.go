// Package roles promotes learners, replaces dead voters, and admits members without data.
//
//   - Owns: how long each learner has kept up and each voter has been silent, in this leader's term; each peer's last
//     announced learner limit.
//   - Receives: the membership, raft's progress and the members' announced status, once per election timeout.
//   - Emits: one membership change at a time, to replicate, which drops it if the term or the membership has changed,
//     or if it fails the strict check of package reconfig.
//   - Invariants: a replacement never raises the quorum. At most one dead voter is removed per Policy.ReplaceDeadAfter.
//     Replicas, fenced learners and learners of unknown role are never promoted. A fenced leader changes nothing.
//   - When full: waits for replicate's intake. A dropped change is decided again from new observations.
//   - Restart: holds nothing durable; all timers restart in each term.
//
// With an odd number of voters, the leader removes one that neither it nor the rest of a live majority has heard from
// within the limit, and that no other voter is in contact with. With an even number it promotes a stable standby. The
// timers stand still while the leader is paused.
//
// With Policy.Auto, the leader removes a member whose peer URL says that it has no data, and adds that applicant as a
// learner. It promotes such a learner as soon as it keeps up if the quorum stays the same, and otherwise once it is stable.
//
// Each member applies its own --max-learners. Members therefore count peers with another value in
// sluice_max_learners_mismatch, and refuse additions beyond the lowest value that they know. That check cannot see
// the limit of etcd.
package roles
