// Outage runs the same faults on real Sluice and etcd clusters, and fails if Sluice is less available than etcd.
//
//	go run ./tests/outage # every single fault and 100 pairs
//	go run ./tests/outage -regressions -count 3
//	go run ./tests/outage -run '^volume-full/leader' -logs logs
//
// The exit status is 1 if there is a finding, and 2 if a scenario could not be carried out or the run was interrupted.
// Two scenarios can give a finding for known differences. In volume-full/majority/restart, Sluice refuses writes, while
// etcd sometimes keeps serving by restarting. In database-damaged/all/restart, timing decides on both servers whether
// the initial corruption check stops a majority.
//
// Small volumes need Linux with root or user namespaces, and slow syncs and bursts need Linux 5.19. Scenarios that the
// machine cannot run are listed as NOT RUN. Each cluster takes up to 1 GiB of memory.
//
// # Scenarios
//
// A scenario is named FAULT/TARGET/ENDING@SETTING, followed by its round trip and its descriptor limit if it has them.
// The faults are:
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
// recovery. The settings, round trips of 0, 2 and 70 ms between the members, and a limit of 1,024 descriptors rotate
// over the scenarios.
//
// Some faults run only under chosen conditions, and are not paired. -regressions selects the eight scenarios among
// them that Sluice 0.4.0 is known to fail.
//
//   - cannot-join: the member restarts and reaches no peer. It is observed from 10 s later.
//   - cannot-be-dialled: the member restarts behind a firewall, while another takes 100 puts and 100 reads a second.
//   - links-recover: one member is down, and traffic between the others takes 1.2 s each way for 40 s.
//   - leases, lease-queries: the leader is frozen for 3 s, while 4,000 leases of 10 s are renewed through the
//     followers, each on its own stream. In the second, their TTLs are queried as often.
//   - lease-soak: as leases, with 10,000 leases and 20 changes of leader. Only -soak runs it.
//   - cancelled-call: a client with a watch resets a stream that it never opened, as gRPC's C core 1.51 does.
//   - large-writers: two connections put 100 values of 300 KB at once.
//   - monitor-leak: 200 connections to the metrics URL stay open, and a liveness probe needs another.
//   - watchers-leave: a client with 500,000 watchers closes its connection.
//
// The scenarios with leases and large writers run two clusters at a time, and watchers-leave runs one.
//
// Each voter gets a write, a read of 80 KiB and a lease renewal every 400 ms, and has a watch. It gets one of each as
// JSON when the faults begin. gRPC requests time out after 3 s. A member that exits is restarted after a second.
//
// Four more clients have all endpoints. Two do not retry: one uses round_robin, and the other uses pick_first on a new
// connection for each call, with the faulty member first. Two are etcd's client: one uses WithRequireLeader, and the
// other's serializable reads must see the writes that were acknowledged a second before.
//
// The suffixes one-address and password replace those four with three applications on etcd's client, which each keep
// a lease alive and repeat puts, gets and new watches. They reach the voters through a TCP balancer without a health
// check, or log in, or both. These scenarios cover each cause for which a member cannot serve. For that, sync-stalled
// delays syncs by 15 s, volume-full writes until the member refuses calls or exits, and the setting scrub
// fences a damaged member without repairing it.
//
// # Findings
//
// Each kind of request to each member is compared with the same on etcd. It is a finding if Sluice:
//
//   - still fails 15 s after the fault has ended, or cannot remove a member, and etcd has recovered;
//   - fails a request that starts over 5 s later than etcd's last failed one;
//   - responds with ResourceExhausted to requests that etcd serves;
//   - fails a quarter of the requests during the fault, after 3 s for a failover, and etcd at most a tenth;
//   - delays a watch on a healthy or stopping member by over 5 s more than etcd, or 0.3 s in watchers-leave;
//   - loses more leases of applications than etcd, or fails over a quarter more of their calls during the fault;
//   - gives a JSON error another HTTP status than etcd;
//   - loses a lease that is being renewed, or the lease in paused, even if etcd does too.
//
// The faulty member itself may fail requests while the fault lasts if another voter serves them, and a fenced one at
// any time. That does not excuse the failures of a client with all endpoints, unless one member is fenced and another
// is faulty. A removal may then be refused too.
//
// A busy machine can cause a finding, so it counts only if it recurs in a second run with longer phases. A
// saturated machine makes etcd fail too, which can hide one: lower -parallel if the utilisation is often above 90 %.
//
// The runs last seconds and their data is in memory. They do not reach long timers, and do not check consistency.
package main
