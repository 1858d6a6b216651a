// Package watch delivers the changes of the store to every watcher, in order and once.
//
//   - Owns: all streams and watchers; the window of recent encoded events; the matching index; which watchers are live,
//     which are catching up, and the position of each of those.
//   - Receives: in one FIFO mailbox, event batches from apply; creates, cancels and progress requests from the streams;
//     scan results from its catch-up workers; a stream's notice that it has room again; Tick.
//   - Emits: encoded WatchResponses into each stream's bounded outbox; scan jobs to idle workers.
//   - Invariants: the stage's revision is that of the last event batch that it has processed. Created and progress
//     responses carry it, and no scan reads beyond it. A live watcher's outbox holds every matching event up to that
//     revision. Every other watcher is a cursor: the next revision that it needs. A watcher becomes live exactly when
//     its cursor passes the stage's revision, so no event is missed, repeated or reordered. A revision is split only
//     into flagged fragments. Responses leave an outbox in the order in which the stage added them.
//   - When full: senders wait; the stage itself never waits. A stream whose outbox is full turns its watchers into
//     cursors, which hold no events, and catches up once its outbox is half empty. The outbox is bounded in bytes and
//     in responses, with room for at least one per watcher. Under a memory limit, all outboxes also share one budget,
//     for which scans may wait. Room for the response to a request is reserved before the request is sent. A Tick is
//     only a flag.
//   - Restart: holds nothing durable; starts at the revision that runtime passes in.
//
// Decisions beyond the contract:
//
//   - etcd drops a progress request while a watcher is catching up. The stage keeps one per stream, and responds once
//     all watchers have caught up. There is still no response if the stream has no watcher, or one that waits for a
//     future revision. Unlike in etcd, a watcher that was cancelled for compaction does not suppress the response.
//   - A read of the store's revision can cause a progress notification; see [Outlet.NoteRead].
//   - While a client polls for progress, its watchers that set ProgressNotify can also be notified whenever the
//     revision advances.
//   - Catch-up reads the window if that reaches back far enough, and otherwise published views, a fresh one per chunk.
//
// Rule: design.md section 5; contract/client-api.md section 7.
package watch
