// Package operator tests Sluice's signals with an operator who believes them.
//
// A seed chooses a cluster of real processes, one signal, three of the manual's procedures, and some slips. The
// operator waits for that signal after each start, and goes on at once. It runs the commands that Sluice prints, and
// follows the advice of its findings and waiting members. Meanwhile, clients write, read, watch and renew leases
// through every ready member. The checks know nothing of the findings' kinds:
//
//  1. Whenever N failures are said to be tolerated, writes go on without N voters.
//  2. Through a ready member, a write, a read, a new watch and a lease renewal work.
//  3. If calls keep failing, or acknowledged writes are missing, no affected member reports a plain OK.
//  4. Every procedure ends, loses no more than its runbook states, and leaves the status OK.
//  5. The commands that Sluice prints never destroy the only copy of an acknowledged write.
//  6. After a loss, no acknowledged write that a disk, a backup or the archive still held is missing, unless a message
//     said so first.
//  7. If a setting of the founder alone would keep the cluster from coming back, a finding names it beforehand.
//
// Up to two slips come before a procedure. Each stays in place until a signal holds the operator up. It is corrected
// before a procedure that stops the whole cluster, and before the next slip. Those procedures have slips of their own,
// such as a missing key, an outdated survivor, a start without the volumes, a second writer or a wrong clock.
//
// Some clusters are founded with --initial-cluster-state=new, and lose disks before they switch to auto.
//
// A sole voter's disk is never rolled back, because nobody could notice that. The archive is a directory, which some
// seeds serve over S3. It is unreachable while it is renamed. The second writer has other peer URLs than the cluster
// that it copies. A clock changes only at a restart. A full volume needs permission to mount.
//
//	go test -tags long ./tests/operator -seed 1000 -seeds 100 -parallel 6 -timeout 1h
//	go test -tags long ./tests/operator -seed 17 -seeds 1 -v -logs /tmp/members
//
// A seed fixes the plan, but not the timing. SLUICE_PROGRAM selects another release.
package operator
