// Package faults measures what a fault costs. Each row applies one fault to a cluster under a steady load.
//
//	go run ./bench compare faults --list
//	go run ./bench compare faults --run 'leader-(pauses|killed)' --count 10 --beside none --parallel 3
//	go run ./bench compare faults --run long/ --beside baseline
//
// The load is an open loop of 100 puts of 1 KiB to new keys and 100 linearizable reads a second, with deadlines of 5 s.
// etcd's Go clients send it, with their default settings. One has all endpoints and sends two fifths, and one is pinned
// to each member. Each watches all puts and renews a lease of 10 s. The load starts a second before the fault,
// and ends when every client is served again, or 30 s after the fault. A fault lasts 10 s unless stated:
//
//   - rolling-restart: SIGTERM and a new start for each member, 2 s apart. The leader is last, and counts as faulty.
//   - moves, removed, replaced: nine transfers of the leadership; the removal of a running member; or that, and a new
//     member at its address.
//   - killed, pauses, freezes, stutters: SIGKILL, or SIGSTOP for 3 s, for 0.3 s in every 2 s, or for 80 ms in 100.
//   - disk-slow, disk-stalls: syncs take 100 ms longer, or none returns for 30 s.
//     In busy-disk-stalls, none returns for 35 s, under 350 puts and 350 reads a second.
//   - none, all-distant: for 25 s, there is no fault, or all members are a round trip of 100 ms apart.
//   - long/: a stall lasts 5 minutes, with 1,000 reads a second and a memory limit of 256 MiB. The other rows last 30
//     minutes. They run only if --run contains "long/".
//   - vanishes: all packets are dropped, including the clients'. The process keeps running.
//   - distant, link-narrow, loses: the member's link to its peers has a round trip of 100 ms, carries 2.5 Mbit/s each
//     way (a follower's, 1 Mbit/s) with a buffer of 250 ms, or loses that percentage of the packets.
//   - cut-from-leader, cut-off, partitioned: a follower is cut from the leader for 10 s or 20 s, or from both peers for
//     12 s. In hears-no-peer and no-peer-hears, packets are dropped in one direction.
//   - cpu-limit: each member has 50 millicores for 25 s. The only load is 300 puts of 256 bytes a second through the
//     leader, at most 64 at a time.
//
// --beside selects what each row is compared with: etcd; the baseline, which is one run of 10 s without the fault; and
// for cpu-limit, Sluice untraced, with --trace-slow=0 --trace-queued=0. The runs of --count are pooled. Latencies count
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
//   - has over a quarter of that p50 and over 10 ms in leader-stutters, -distant or -link-narrow, which last 30 s;
//   - does not change its leader once and within 10 s in those three rows, or changes it in none, all-distant or
//     cpu-limit. The time counts until a client sees the new term in the response to a put;
//   - fails any call in those three, none, all-distant, rolling-restart, leader-pauses or busy-disk-stalls;
//   - takes 1 s to stop;
//   - fails a call via a healthy member in leader-killed, leader-vanishes or leader-hears-no-peer;
//   - fails over a tenth of etcd's calls in leader-disk-stalls, or more than etcd with all endpoints in
//     follower-removed.
//
// A rule is skipped if --beside leaves out what it compares with. Findings are not confirmed by a second run.
//
// The data is in memory, and a sync takes 1 ms. Each member has a network namespace, and this command routes all
// packets between them. That needs nsenter and access to /dev/net/tun, and cpu-limit needs permission to create a
// cgroup. The router shares the cores with the members, so a busy machine makes every link slower and every flood
// smaller. Take latencies only from a quiet machine.
package faults
