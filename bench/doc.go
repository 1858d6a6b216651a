// Command bench is "sluice bench" for a checkout: it builds the members from the source beside it.
//
//	go run ./bench                  # throughput, latency, time per stage and tuning advice
//	go run ./bench sweep            # several values of a setting
//	go run ./bench compare --quick  # Sluice against etcd
//	go run ./bench local            # three members on this machine
//
// docs/benchmarks.md describes the commands, the workloads and the method.
//
// # Other programs
//
// Run one with go run ./bench/NAME. go doc ./bench/NAME has its method and examples.
//
//   - advice: whether the tuning advice and the status name an injected fault or a bad setting.
//   - controlplane: CPU time and memory under a real Kubernetes control plane, beside etcd.
//   - floor: the least that a durable put can cost. compare runs it in place of a member.
//   - mailboxes: what each mailbox size and batch limit trades.
//   - memory: the peak memory of one member, beside etcd or under a limit.
//   - outage: availability during faults. It fails if Sluice is less available than etcd.
//   - pace: the cost of an idle or lightly loaded cluster, beside etcd.
//   - internal/stagecost: the leader's CPU time by stage.
//   - internal/stalls: latency on volumes that stall independently, beside etcd.
//
// The module in oracle builds etcd. The other directories are libraries.
//
// # Comparisons with etcd
//
// These are commands of go run ./bench. Each has --help, and needs a quiet machine.
//
//   - compare: every workload, in two hours, or with --quick in five minutes. --only and --match select workloads,
//     and --alone --cpuprofile FILE writes a profile.
//   - compare fleet --nodes max: the most nodes that pass the fleet workload, confirmed with a full period.
//   - compare fleet --volume small: the same on modelled volumes, with their operations and bytes; needs root.
//   - compare --headline: throughput at saturation with etcd's Go client.
//   - compare --only connections --rtt 70ms: throughput between regions.
//   - compare latency: put latency at fixed rates, or with --watchers the delay of events.
//   - compare tracing, compare fleet --traced: the cost of tracing every request.
//   - compare lifecycle: founding a cluster, and replacing a member by itself and by hand.
//   - compare store: compaction and restart of 5 million keys; with --cgroup, cold and under a memory limit; with
//     --orderly, after an orderly stop; with --life, the whole life of a store under load.
//   - compare quota --sluice-flags=--auto-compaction-mode=quota: refused writes: 10,000 pods, 1,000 updates a second,
//     a quota of 2 GiB, 15 minutes.
//   - scale: fill, restart, defragmentation, a new member, a compaction and a replacement in a large store, without
//     dropping the page cache.
//   - shapes: operations whose cost might depend on a size N, such as a put beside N watchers.
//   - interference: puts and gets at 40 % of the server's peak rate, alone and during a long operation. The target is
//     a p99 ratio of 1.5.
//
// # Setup
//
// SLUICE_ETCD can name a directory with etcd, etcdctl and etcdutl, which are otherwise built on first use. Started
// members ignore ETCD_* variables; use --sluice-flags. On a virtual machine with stolen time, measure tail latency with
// --dir /dev/shm, or on fewer cores with taskset.
//
// # The output of compare
//
// The stock client is etcd's. The lean one costs a tenth of the CPU time, and shows what the server can do. 8x64 means
// 64 requests on 8 connections. Disk bytes leave out the zeros that Sluice writes ahead of its log.
//
// --details adds the performance targets. One is PASS if the whole interval meets it, and UNSURE if only the median
// does. There, ratios of CPU and allocations are etcd's value over Sluice's.
//
// The failover workload kills, stops, freezes or stalls the leader, reads back the last acknowledged writes, and checks
// a lease for early expiry. The write gap is the longest time between two acknowledged writes, and includes up to
// 135 ms of the clients' backoff.
//
// # The phases of the fleet workload
//
//   - fill: transactions create the objects.
//   - steady: the load alone, for one --period (five minutes).
//   - burst: five times the churn, for two fifths of a period.
//   - compaction: the steady phase's history is removed.
//   - cache-check: an API server lists each resource, 10,000 keys a page.
//   - apiserver-restart: an API server streams all resources at once, and then watches again.
//   - member-restart: a started member restarts, without load. A search skips this.
//
// CPU time is estimated for five minutes of load, one compaction and three cache checks. Started members use mutual
// TLS, and fail the trial if they exceed their --memory-limit.
//
// # Modelled volumes
//
// The --volume of compare fleet is standard (3,000 operations and 125 MiB a second), small (1,500 and 25) or starved
// (150 and 125). Reads and the fill are not limited. --history first ages the store with two compactions. --phases can
// add after-compaction, backup, defragmentation and member-return, which needs three members. Without
// --volume, the operations and bytes are those of the whole local device, whose flushes count as operations. On Linux,
// member-restart first evicts the data directory from the page cache.
//
// # The life of a store
//
//	go run ./bench compare store --life --keys 3000000 --memory-mib 4096 --logs DIR
//
// This takes one member with 20 GB through a crash, an orderly restart, a compaction, a defragmentation, a learner's
// join, a backup and a restore. Sluice's restored member then runs a scrub and uploads an archive's base, and etcd
// opens its data directory. The run needs disk space for two copies, and deletes them.
//
// The keys are written directly into the database with bbolt, because the API is too slow. They have Kubernetes' mix of
// sizes, random bytes and no leases. The file looks aged: the orders of keys, revisions and pages all differ, pages are
// partly filled, a tenth is free, and one key in 20 has an old revision.
//
// During each step, 500 writes and 500 linearizable reads are due every second. Latency counts from the due time, and
// a call fails after 5 s. Writes leave out secrets and config maps. The member, the learner and the restore each have a
// cgroup. Only the process that is killed for the crash and etcd's final check have no limit. Measured starts are cold,
// and last until the first linearizable read. A scrub is paced, so only its first --scrub-time is observed.
//
// After each step, without load, HashKV at the revision of the fill must equal a hash computed from the generated
// records. That reads the whole file, so the next step starts with a full page cache. --skip hashes checks only the
// last one. After a step that fails or exceeds --step-timeout, the run continues if the member can serve again.
//
// # Shapes
//
// shapes takes the server's CPU time per operation at N and 10 N, with background work and without the setup. A shape
// is COSTLIER if it costs more than on etcd, and GROWS if its cost more than doubles although the operation does not
// grow. Ratios move by a third between runs, so one near 1 is a tie.
//
// # Sweeps
//
// A sweep reverses its order each round. A point differs from the baseline if the geometric mean of their ratios is at
// least 1.05, and a t-test on log throughput agrees. The test pools the variance, treats rounds as blocks and has a
// Bonferroni correction, so a setting without effect shows one at most one time in twenty.
//
// Each run's figures go to standard error as it ends. An interrupted sweep prints the medians so far, but no result.
// Its --json file has the complete rounds.
//
// # Interrupts
//
// After SIGINT or SIGTERM, a command prints its totals so far. With --endpoints, it restores the settings and removes
// its keys. Further signals do not stop that. If the cluster does not respond, it gives up within five seconds, and
// prints the command that removes the keys. Only a sweep waits longer, because it must restore the settings.
package main
