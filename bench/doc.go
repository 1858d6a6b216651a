// Command bench is "sluice bench" for a checkout: it builds the members from the source beside it, and adds the
// benchmarks that the sluice program does not have.
//
//	go run ./bench                  # throughput, latency, time per stage and tuning advice
//	go run ./bench sweep            # several values of a setting
//	go run ./bench compare --quick  # Sluice against etcd
//	go run ./bench local            # three members on this machine
//	go run ./bench --help           # every command
//
// docs/benchmarks.md has the workloads, and docs/figures.md the results. Every benchmark needs a quiet machine.
//
// # Commands
//
// Each has --help, and its method is in the comment of a package, such as go doc ./bench/compare/rows.
//
//   - compare controlplane, compare lists and compare replay: compare/controlplane.
//   - compare faults and compare fleet: compare/NAME.
//   - compare store --life: compare/store/life.
//   - compare, its other subcommands, and mailboxes: compare/rows.
//   - diagnoses: the package of that name.
//
// # Other packages
//
//   - benchmarks: the table of commands.
//   - command: sluice bench and sluice local, and the parsing of flags.
//   - compare: the runner of all rows, with the common flags, the paired runs and the table of ratios.
//   - launch: starts clusters, and has their volumes and their trace collector.
//   - process: one server process, and what it uses.
//   - programs: finds or builds Sluice and etcd.
//   - load: the load generators.
//   - stats: histograms, ratios and their intervals.
//   - report: tables, charts and saved results.
//   - oracle: a separate module that builds etcd.
//
// # Setup
//
// SLUICE_ETCD can name a directory with etcd, etcdctl and etcdutl, which are otherwise built on first use. Started
// members ignore ETCD_* variables; use --sluice-flags. On a virtual machine with stolen time, measure tail latency with
// --dir /dev/shm, or on fewer cores with taskset.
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
