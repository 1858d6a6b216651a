// Package usage reports which key prefixes fill a store, and which are being written.
//
// It works on the key index alone and reads no value. The core, in core.go, finds the prefixes in an mvcc.Census.
// Monitor runs it on a member's views at a bounded cost, and OfFile on a snapshot file.
//
// A level of prefixes ends at a slash. Keys without one are grouped at other punctuation, by a leading word, or by a
// leading binary byte; hashes and numbers form no groups. By default, a prefix is broken down if it has a tenth of the
// bytes or writes. If a level has more than 1,000 entries, or all levels more than 4,000, only those with 0.1 % are
// listed. Every size and count is exact. Writes are averaged over a minute, but over no more than 20,000 revisions,
// and only since the member has caught up with its leader.
//
// A member makes one report at a time, and then pauses for nine times as long, or at most five seconds.
package usage
