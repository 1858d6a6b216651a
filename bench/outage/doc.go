// Outage runs the same faults on real Sluice and etcd clusters, and fails if Sluice is less available than etcd.
//
//	go run ./bench/outage
//
// The exit status is 1 if there is a finding, and 2 if a scenario could not be carried out or the run was interrupted.
//
// Small volumes need Linux with root or user namespaces, and slow syncs and bursts need Linux 5.19. Scenarios that the
// machine cannot run are listed as NOT RUN. Each cluster takes up to 1 GiB of memory.
//
// # Scenarios
//
// A scenario is named FAULT/TARGET/ENDING@SETTING. The faults are:
//
//   - killed, frozen: SIGKILL or SIGSTOP.
//   - sync-15ms, sync-40ms, sync-1200ms: every sync takes that much longer.
//   - volume-nearly-full, volume-full: 20 MiB are left of 512 MiB, or nothing.
//   - link-slow, link-one-way, link-cut: peer traffic takes 150 ms each way, stops on the connections that the member
//     dials, or stops entirely.
//   - snapshot-broken, snapshot-refused: every transfer fails, while a client rewrites and compacts more than the quota
//     holds.
//   - database-damaged: one letter of a value changes on disk, differently on each member.
//   - directory-copied: the running member's directory is copied, and a restart uses the copy.
//   - client-slow, client-stalled: one client reads a list of 16 MiB at 256 KiB/s, or stops reading.
//   - burst: 2,500 small puts at once, then 24 of 1 MiB.
//   - stopped, rolling-restart: SIGTERM and a new start, for one member or for each in turn.
//   - paused: all members are frozen for longer than a lease's TTL.
//
// The target is a follower, the leader, a learner, a majority or all. The fault ends, or the target restarts under it
// or is removed. The setting is the default, a memory limit of 256 MiB, kubeadm's flags, or Sluice's automatic
// recovery.
//
// Each voter gets a write, a read of 80 KiB and a lease renewal every 400 ms, and has a watch. It gets one of each as
// JSON when the faults begin. gRPC requests time out after 3 s. A member that exits is restarted after a second.
//
// # Findings
//
// Each kind of request to each member is compared with the same on etcd. It is a finding if Sluice:
//
//   - still fails 15 s after the fault has ended, or cannot remove a member, and etcd has recovered;
//   - fails a request that starts over 5 s later than etcd's last failed one;
//   - responds with ResourceExhausted to requests that etcd serves;
//   - fails a quarter of the requests during the fault, after 3 s for a failover, and etcd at most a tenth;
//   - delays a watch on a healthy or stopping member by over 5 s more than etcd;
//   - gives a JSON error another HTTP status than etcd;
//   - loses the lease in paused, although etcd does too.
//
// The faulty member itself may fail requests while the fault lasts if another voter serves them, and a fenced one at
// any time. A busy machine can cause a finding, so it counts only if it recurs in a second run with longer phases. A
// saturated machine makes etcd fail too, which can hide one: lower -parallel if the utilisation is often above 90 %.
//
// The runs last seconds and their data is in memory. They do not reach long timers, and do not check consistency.
package main
