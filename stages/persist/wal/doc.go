// Package wal is the write-ahead log: segments of framed, checksummed records in etcd's format.
//
// A log is a directory of segments, each named by its sequence number and the first entry index expected in
// it. A segment is a row of frames, and behind the last frame there is nothing but zeros:
//
//	u64le length word | record {1 type, 2 crc, 3 data} | 0-7 pad bytes
//
// One WAL belongs to one goroutine, which encodes records into its buffer and hands the buffer to the disk
// in one write, followed by at most one fdatasync. Beside it runs Prepare, which keeps the next segment ready
// and writes zeros ahead of the tail, because overwriting a written block is cheaper to sync than filling a
// reserved one; zeroChoice says when that is worth the bytes. The two meet in zeroing. A Reader, on a
// goroutine of its own, gives durable entries back from the segments that are not purged.
//
// Recover reads a log without modifying it and tells a torn last write from damage to synced records.
//
// # Torn writes and damage
//
// After a torn write, the log ends before the first incomplete record. If part of that record exists, the segment is
// first copied to *.wal.broken. A power loss can keep later sectors of a write and drop earlier ones, so intact records
// after a hole prove nothing. Each of these proves that the missing records were synced, and makes the hole damage:
//
//   - A sync mark after the hole. Each write starts with a 40-byte record that holds the synced offset, which etcd
//     ignores.
//   - The watermark, .synced.tmp, which holds a synced position. It is updated without fsync before each write, after a
//     vote or segment cut, and at a clean stop.
//   - In a log with marks, a database that has applied a missing entry, because its commits wait for the log's sync.
//   - A later segment, because a segment is synced before the next one gets its name.
//   - A .snap file and a database that both cover a missing entry, because the log is synced before a snapshot.
//   - Several batches after the hole, if the database has applied a missing entry or a single member commits one in
//     them. etcd may apply early, but it syncs after each batch.
//
// etcd and a member with --unsafe-no-fsync write no marks and do not update the watermark. After a power loss, the
// watermark is only as recent as the kernel's last writeback. Segments before the newest snapshot are normally not
// read.
//
// # Copies
//
// The files in a copy of a running member are from different moments, which would look like damage. The watermark
// therefore records its own inode number and birth time, and holds 128 KiB beyond its end, which overwriting the file
// frees. These survive a reboot, a remount, a rename and a change of owner, but no copy. The first start of a copy
// ignores the watermark's position, records after a gap that begins exactly between two writes, and local snapshots
// that are newer than the newest .snap file. On a file system whose inode numbers change with each mount, every start
// does so.
//
// Rules: contract/disk-and-peer.md sections 1 and 2.
package wal
