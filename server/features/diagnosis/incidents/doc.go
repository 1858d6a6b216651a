// Package incidents keeps about a week of a cluster's minutes and events, and lists the incidents in them.
//
//   - Owns: the directory member/incidents, and the minute in progress.
//   - Receives: queries from the page, sluice status and the peers.
//   - Emits: requests for the peers' figures, once a minute and more often during trouble.
//   - Invariants: no request, start or stop waits for its files. It stores no value, and shows key prefixes only to
//     callers who may see keys.
//   - When full: the oldest file is deleted. While the disk is stalled or full, minutes are lost.
//   - Restart: a crash loses the minute in progress, after its first failed calls. The files are not synced, so a
//     power loss can cost one more.
//
// Every member records the whole cluster, so a member that dies stays in its peers' records. A query asks all members,
// and merges their views of each minute. That also fills the time in which the queried member was down.
//
// A minute is made of looks. At each, every member gives an account of its own calls since the minute began, and
// package rules finds the troubles in them. There is a look at the end of the minute. Findings last only seconds, so a
// member looks again when its own counters show a symptom.
//
// Three rules keep the history from blaming the wrong member. A member is the only source of its own counts. It is no
// witness of its peers while it starts, stops or reaches no majority, or just after a pause. And an absence that was
// announced is only an event, unless calls have failed.
package incidents
