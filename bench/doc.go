// Command bench measures a member: where its requests spend their time, and how it compares with real etcd.
//
//	go run ./bench                        stages: puts of 64 stock clients, with the stage table
//	go run ./bench -workload get          linearizable gets; also "serializable" and "mixed"
//	go run ./bench -cpuprofile put.pprof  where the daemon's CPU went
//	go run ./bench -mailbox-persist 1     any --mailbox-* size of the daemon, to see throughput answer
//	go run ./bench stages -members 3      a cluster's time per stage, member by member
//	go run ./bench stages -json new.json -against old.json -report stages.html
//
//	go run ./bench sweep                  throughput, p99 and waits by the size of one mailbox
//	go run ./bench sweep -vary mailbox-persist=1,16,256 -vary mailbox-apply=1,64 -report sweep.html
//	go run ./bench sweep -vary raft-uncommitted-bytes=1048576,67108864 -json new.json -against old.json
//
//	go run ./bench compare                all workloads beside etcd 3.7.3, nearly two hours
//	go run ./bench compare -quick         the same in small, about five minutes
//	go run ./bench compare -only W2,W5    some workloads; -match lean for some of their cells
//	go run ./bench compare -json new.json -against old.json -report compare.html
//	go run ./bench compare -only FSYNC    puts with every sync of the disk 1, 5 and 10 ms longer, below both
//	go run ./bench compare -only W13,W14  clusters of three: the loss of a leader (-trials 20), a join, costs
//	go run ./bench compare -floor         one client and a bare log: what the machine itself takes
//	go run ./bench interference           short calls beside long work, 15 minutes; -quick in small, three
//	go run ./bench check                  etcdctl check perf and datascale against Sluice; -etcd against etcd
//	go run ./bench compare -etcd-env GOGC=300 -etcd-flags "--listen-client-http-urls=http://127.0.0.1:9379"
//
//	go run ./bench local                  a cluster of three members on loopback, to try things out
//	go run ./bench local -members 5 -dir data
//
// A sweep varies one or two flags of the daemon. Each point is run several times, in rounds that turn around, each
// run with a daemon and a data directory of its own; what is shown are medians, and in drawings the ends, too.
//
// Compare starts both daemons with default flags and full durability on the same disk. One is loaded at a
// time, in ABBA order; a ratio is the median over the pairs of runs, with the interval that the bootstrap
// gives it at 95 %. For what an operation costs (CPU, allocations) it is etcd's value to Sluice's, for
// everything else Sluice's to etcd's. A gate is a PASS if the whole interval is on its right side, UNSURE if
// only the median is, else a FAIL; the same for the goal beside it, which is further away.
//
// On a shared machine server CPU, allocations, system calls and fsyncs per operation are the figures to
// trust: throughput with a client on the same cores says as much about the client. So there are two
// clients, the stock one (what users see) and a lean one, of a tenth of its cost (what the server can do).
// Latency at a fixed rate counts from when a call was due. Disk bytes are what the kernel has counted for the
// process, without the zeros that are written ahead of the log, which have a column of their own.
//
// "stolen %" is the time for which the host has kept a virtual machine from running. One with a quota may stop the whole
// machine for 10 ms and more, ten times a second, once processors and disk are busy. From about 1 % on, the p99 of
// both members may be that of the host: measure tails with -dir /dev/shm then, or on fewer processors (taskset).
//
// A cluster of three members is measured like one: its CPU, memory and counters are summed over the members,
// and loads go to the leader or to a member that follows, as the cell's name says. In W13 a run is one event.
// The leader is killed, told to stop, frozen, or its disk stalls, while a few stock clients of all members write, and
// what was acknowledged last is read back afterwards; the write gap is the longest time from one acknowledged write to the next, of any client, and its worst run stands below the
// median. A write that gets no answer is given up after 60 to 135 ms and made again, so that a gap may be that
// much longer than the members were at fault. Beside it a lease that nobody renews is looked at until it may
// end. Nothing else is cut short: members run with default flags and timeouts. The quick form leaves W13 out
// unless asked for it.
//
// Interference takes each kind of long work alone: a LIST or snapshot downloads in a loop, a watcher that
// catches up, a compaction, a defragmentation, leases that expire at once. Puts and linearizable gets, in open
// loop at 40 % of the member's own peak, are timed with nothing beside them and then for as long as the work
// takes; the ratio of the two p99 is what the gate of 1.5 is about. The client of the long work gives way to
// those of the short calls, since what its decoding takes from them is not the server's doing. "Nothing" in
// the table says how far two quiet phases differ: on a shared machine all other lines are at least as unsure.
// -ahead gives the session precedence over others on the machine.
//
// Syncs are delayed by strace, which stops the daemon at fsync and fdatasync only; without it those cells are
// skipped, and say so.
package main
