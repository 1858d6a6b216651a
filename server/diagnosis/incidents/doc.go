// Package incidents keeps about a week of a cluster's minutes and events, and lists the incidents in them.
//
//   - Owns: the directory member/incidents, and the minute in progress.
//   - Receives: queries from the page, sluice status and the peers.
//   - Emits: requests for the peers' figures, once a minute and more often during trouble.
//   - Invariants: no request, start or stop waits for its files. It stores no value, and shows key prefixes only to
//     callers who may see keys.
//   - When full: the oldest file is deleted. While the disk is stalled or full, minutes are lost.
//   - Restart: a crash loses the minute in progress. The files are not synced, so a power loss can cost one more.
//
// Every member records the whole cluster, so a member that dies stays in its peers' records. A query asks all members,
// and takes the gravest view of each minute. That also fills the time in which the queried member was down.
//
// A minute is made of looks, each of which is a status with its advice. There is one at the end of the minute. Findings
// last only seconds, so a member looks again when its own meters show a symptom. The minute keeps the advice of the
// look that explains the most, and the findings of all looks.
package incidents
