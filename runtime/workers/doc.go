// Package workers holds the workers: the goroutines beside the stages, for slow or periodic work. Each has its rules in
// a package below this one. runtime/member builds and runs them, and docs/design.md lists them.
//
// # Rules for automatic actions
//
//   - A remedy needs evidence that it helps, and backs off. A retry never cancels an attempt in progress.
//   - Every state that a member enters by itself also ends by itself, even after a restart or when all members enter
//     it together. Where that is impossible, the log names the command that ends it.
//   - The threshold that triggers an irreversible action has a lower bound.
//   - A pinned transaction, log segment or share of memory that is held for someone else is released before it harms
//     other clients.
//   - A limit that stands for a time or a rate is measured, not assumed. It must hold from loopback to a round trip of
//     150 ms, and on volumes from 25 MiB/s or 150 operations a second upwards.
//   - Recovery workers add no entry type and change no etcd format. Detection is on by default; anything that changes
//     the membership or replaces data is opt-in.
package workers
