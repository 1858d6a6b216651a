// Package monitor has a member's periodic checks. The monitors share no state, and each runs as its own worker.
//
//   - Versions maintains the cluster version and ends completed downgrades.
//   - Corruption compares the members' key-value hashes.
//   - Disk detects a stalled WAL write.
//   - Learners reports on learners and forwards promotions. Package roles decides when to promote.
package monitor

// Leader reports whether this member leads.
type Leader interface {
	// LeaderTerm returns the term that this member leads, or 0.
	LeaderTerm() uint64
}
