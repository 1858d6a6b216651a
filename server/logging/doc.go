// Package logging builds the member's zap logger, which writes etcd's JSON or console format to the outputs of
// --log-outputs.
//
//   - Owns: one queue and one goroutine per output.
//   - Receives: encoded lines from any goroutine.
//   - Emits: the same lines, in order, to stderr, stdout, a file or the journal.
//   - Invariants: a line is written whole or not at all. Logging never waits for an output, because an unread terminal
//     or a full disk must not stall a stage.
//   - When full: the line is dropped and counted. Once the output accepts lines again, one line reports the count.
//   - Restart: holds nothing durable. Close flushes the queued lines, for a bounded time.
//
// Rule: contract/operations.md 6.1 and 1.7.
package logging
