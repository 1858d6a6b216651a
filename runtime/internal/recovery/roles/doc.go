// Package roles promotes learners and replaces dead voters.
//
//   - Owns: how long each learner has kept up and each voter has been silent, in this leader's term; each peer's last
//     announced learner limit.
//   - Receives: the membership, raft's progress and the members' announced status, once per election timeout.
//   - Emits: one membership change at a time, to replicate, which drops it if the term or the membership has changed.
//   - Invariants: a replacement never raises the quorum. At most one voter is removed per Policy.ReplaceDeadAfter.
//     Replicas, fenced learners and learners of unknown role are never promoted. A fenced leader changes nothing.
//   - When full: waits for replicate's intake. A dropped change is decided again from new observations.
//   - Restart: holds nothing durable; all timers restart in each term.
package roles
