// Package statuspage shows what goes on in a cluster: the figures of each member's stages and mailboxes, as JSON for
// scripts and as a page for people.
//
// Owns:       the newest readings of this member's meters, a second apart; the page.
// Receives:   GET /pipeline, GET /pipeline.json; questions of other members for this one's figures.
// Emits:      questions for the figures of the others.
// Invariants: nothing that a client has stored is in any figure, neither key nor value. Only root sees them while
//
//	authentication is on; no page of another origin ever does. A member that does not answer holds up nobody for
//	longer than askMax.
//
// When full:  who asks while others are being asked waits for their answer, and gets the same.
// Restart:    holds nothing; rates and percentiles begin anew.
//
// Percentiles and rates are those of the last ten seconds, read as differences of the meters' histograms, so that
// the stages pay nothing for them. The page draws its chart from the differences of Figures.Latencies between polls.
//
// A mailbox's capacity is its setting, with two exceptions: persist has one more place for a checkpoint, and
// replicate-acks has mailbox-persist + mailbox-apply + 3 at the largest values so far. A message that nothing waits for,
// such as an event while no watch stream is open, has no wait time. Mailboxes for background work are only in /metrics.
//
// Only Report names keys, in quotas and conditions. It is not served on the metrics URLs.
//
// Rule: design.md section 6.
package statuspage
