// Outage runs the same faults on real Sluice and etcd clusters, and fails if Sluice is less available than etcd.
//
//	go run ./tests/outage # every single fault and 100 pairs
//	go run ./tests/outage -regressions -count 3
//	go run ./tests/outage -run '^volume-full/leader' -logs logs
//	go run ./tests/outage -cost # what each fault costs under load; see the last section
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
//
// # Cost under faults
//
// -cost replaces the scenarios with rows, which each apply one fault to three members under a steady load.
//
//	go run ./tests/outage -cost -list
//	go run ./tests/outage -cost -run 'leader-(pauses|killed)' -count 10 -beside none -parallel 3
//	go run ./tests/outage -cost -run long/ -beside baseline
//
// The load is an open loop of 100 puts of 1 KiB to new keys and 100 linearizable reads a second, with deadlines of 5 s.
// Four of etcd's Go clients send it, with their default settings. One is pinned to each member and sends a fifth, and
// one has all endpoints. Each watches all puts and renews a lease of 10 s. The load starts a second before the fault,
// and ends when every client is served again, or 30 s after the fault. A fault lasts 10 s unless stated:
//
//   - rolling-restart: SIGTERM and a new start for each member, 2 s apart. The leader is last, and counts as faulty.
//   - moves, removed, replaced: nine transfers of the leadership; the removal of a running member; or that, and a new
//     member at its address.
//   - killed, pauses, freezes, stutters: SIGKILL, or SIGSTOP for 3 s, for 0.3 s in every 2 s, or for 80 ms in 100.
//   - disk-slow, disk-stalls: syncs take 100 ms longer, or none returns for 30 s.
//   - long/: a stall of 5 minutes, with 1,000 reads a second and a memory limit of 256 MiB. These rows run only if -run
//     contains "long/".
//   - vanishes: all packets are dropped, including the clients'. The process keeps running.
//   - distant, link-narrow, loses: the member's link to its peers has a round trip of 100 ms, carries 2.5 Mbit/s each
//     way (a follower's, 1 Mbit/s) with a buffer of 250 ms, or loses that percentage of the packets.
//   - cut-from-leader, cut-off, partitioned: a follower is cut from the leader for 10 s or 20 s, or from both peers for
//     12 s. In hears-no-peer and no-peer-hears, packets are dropped in one direction.
//   - cpu-limit: each member has 50 millicores for 25 s. The only load is 300 puts of 256 bytes a second through the
//     leader, at most 64 at a time.
//
// -beside selects what each row is compared with: etcd; the baseline, which is one run of 10 s without the fault; and
// for cpu-limit, Sluice untraced, with --trace-slow=0 --trace-queued=0. The runs of -count are pooled. Latencies count
// from when a call was due, and a failed put counts as at least 5 s. Memory is the highest anonymous memory of a
// member, sampled every 100 ms. Peer bytes include the IP and TCP headers. CPU time is the sum over the members.
//
// After a run, the keys are listed on each member. It is a finding if Sluice:
//
//   - has lost an acknowledged put, or applied one twice, so that its key's version is above 1;
//   - skips or repeats an event of a watch, or a member crashes;
//   - does not serve a client again, or loses a lease that a healthy member renews, unless etcd does too;
//   - takes over 256 MiB on a member. Above 1 GiB, the member is killed and the fault ends;
//   - has over 5 times the baseline's peer bytes a second;
//   - sends over 40 MB after the fault, and over 3 times the values that were put during it;
//   - has a put p50 via healthy members that is over 1.5 times etcd's, and over 20 ms higher;
//   - fails over twice as many calls via healthy members as etcd, plus 40 a run;
//   - serves under 0.85 of the puts that it serves untraced;
//   - fails any call in none, rolling-restart or leader-pauses, or takes 1 s to stop;
//   - fails a call via a healthy member in leader-killed, leader-vanishes or leader-hears-no-peer;
//   - fails over a tenth of etcd's calls in leader-disk-stalls, or more than etcd with all endpoints in
//     follower-removed.
//
// A rule is skipped if -beside leaves out what it compares with. Findings are not confirmed by a second run.
//
// The data is in memory, and a sync takes 1 ms. Each member has a network namespace, and this command routes all
// packets between them. That needs nsenter and access to /dev/net/tun, and cpu-limit needs the right to create a
// cgroup. The router shares the cores with the members, so a busy machine makes every link slower and every flood
// smaller. Take latencies only from a quiet machine.
package main
