// Package mvcc is the multi-version key-value store: the key index, the newest values and the history of
// changes, as apply writes them and as readers see them.
//
//   - Owns: the key index; the newest values in memory; the records of bucket key and the compaction revisions of
//     bucket meta; the main revision and the compaction revision; the pending compactions.
//   - Receives: calls on the Store from apply's goroutine, in log order. Readers call the Views.
//   - Emits: records to the backend's Writer; encoded events (TakeEvents); immutable Views (Publish); lease attachments
//     through Leases.
//   - Invariants: nothing here depends on a clock, a random number or a map's order. So the same calls give the same
//     records, revisions, bodies and events on every member, byte for byte. Members can differ only in which events
//     include the previous record, and which bodies are too large. What a view reads never changes, unless Reclaim has
//     released the view. The Store still updates a published page's link to its newer copy, and a published slab's
//     marks of dead records, but no view reads either. A page is copied at most once between two Publish calls.
//   - When full: nothing waits here. Values beyond the byte budget stay in the backend and are read from there.
//   - Restart: Load rebuilds everything from the backend except the values, which Recall loads later. An unfinished
//     compaction is due again.
//
// The index is a B+ tree of small leaf pages. Each page and subtree has a summary, so that counting and skipping take
// logarithmic time: its live keys, their encoded bytes, and the highest revision that changed it. A page holds the
// newest record of each key. The key's older records since the last compaction are in a slice in revision order, to
// which only the newest copy of the page appends. A copy shares the block of newest records with the older page until
// a handful of them differ.
//
// Encoded values are stored in slabs: large blocks without pointers, outside the Go heap. A view holds the table of
// slabs that it was published with. The garbage collector therefore detects exactly when no view can reach a retired
// slab, and its memory is then reused, without reference counts or epochs. Sparse slabs are rewritten, a few records
// per Publish.
//
// Rule: design.md sections 4 and 5; contract/client-api.md 5 and 6; contract/disk-and-peer.md 4.3, 9 and 10.
package mvcc
