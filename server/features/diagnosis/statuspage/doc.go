// Package statuspage shows the state of a cluster: the figures of each member's stages and mailboxes, as JSON for
// scripts and as a page for people.
//
//   - Owns: this member's ring of counters; the page.
//   - Receives: GET /pipeline and GET /pipeline.json; peers' requests for this member's figures.
//   - Emits: requests for the peers' figures.
//   - Invariants: no figure contains a client's key or value. While authentication is enabled, only root sees the
//     figures; a page of another origin never does. A member that does not respond delays a request by at most askMax.
//   - When full: a request that arrives while the peers are being queried waits for that query and shares its result.
//   - Restart: holds nothing; rates and percentiles start again.
//
// Percentiles and rates cover the last ten seconds. They are differences between readings of the metrics' histograms,
// so they cost the stages nothing. The page draws the last minutes of its chart from the differences of
// Figures.Latencies between polls, and the rest from package incidents.
//
// A mailbox's capacity is its setting, with two exceptions: persist has one more place for a checkpoint, and
// replicate-acks has mailbox-persist + mailbox-apply + 3 at the largest values so far. A message that nothing waits
// for, such as an event while no watch stream is open, has no wait time. Mailboxes for background work are only in
// /metrics.
//
// Only Report and Look name keys. They are not served on the metrics URLs.
//
// Rule: design.md section 6.
package statuspage
