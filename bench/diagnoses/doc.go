// Package diagnoses scores Sluice's diagnoses in blind trials. A generator chooses a cluster, a load and a situation,
// and the members are told nothing of them.
//
// About half of the situations are generated faults, with up to two causes. The load is a common workload, or two
// methods drawn from the gRPC service descriptors. A cause lasts, comes and goes, or has ended five seconds ago.
// Maintenance calls and membership changes are sent one at a time. The others are the incidents of incidents.go:
// elections, outages, restarts, slow or rejected clients, and harmless events.
// Their right diagnoses are model-labelled.
//
// The tools are asked at a random moment while the load runs. The members have their default --trace-slow, and their
// window includes the setup and up to two seconds without the cause.
//
// The advice is scored if the clients feel the cause: their mean latency grows by half (under a light load, also by
// 5 ms), calls fail or are slow, or events come 200 ms late. The other tools are scored if calls of over 150 ms add up
// to a second, and the status also if calls fail. A trial of an outage or without a cause always counts.
//
// A diagnosis is right if it names a cause and its member, or begins with the finding that describes the outage:
//
//   - The advice must give the age of a generated cause that has ended, and none for one that lasts. Its command must
//     help, and a distant leader requires one. It must name an expensive client's method, address and prefix.
//   - The status is read as text: its first finding, and otherwise its advice. Without a cause, it must have no
//     finding. While calls keep failing, it must not be OK.
//   - The verdicts' diagnosis is the one with the most time in the "slow request" lines.
//   - The critical path's diagnosis is the kind of span in which it spends the most time, without any tag. It must be
//     the span that docs/slow.md gives for the cause. For a paused or starved member that is a weak test: any of its
//     spans, or a wait between members. Floods, watchers, elections and slow clients have no such span, so they are not
//     scored. No span shows which link is slow.
//
// For an etcd member, the right diagnosis is that member and no cause. Any other diagnosis that names no cause, or says
// "not sure", is undecided. Without a cause, the shared CPU is a right diagnosis for a slow call, and for a saturating
// load. If a client's own link is slow, the diagnosis must say that transfers are not timed.
//
// The verdicts and the critical path give no diagnosis unless one cause has over a quarter of the slow time, and over
// 50 ms.
//
// A diagnosis is silent if it is OK, idle or clients, with no word about a call that failed or took over 250 ms.
//
// The clients' own counts are the reference for errors of any kind, also in a trial that is not scored. If a tenth of
// their attempts end in one, the status must give at least half of their number. It may instead say that it cannot
// count the calls to one of their members, which is unreachable, runs etcd, was paused or has restarted. A single miss
// fails the run.
//
// With --late, the members of a trial idle for 65 s, are killed, and start again when that time has passed. The advice
// of the trial's worst minute in the incident history is then scored like the live advice, apart from its age.
//
// All faults are simulated on one machine. The data is in memory, and a slow disk is a delay of every sync. The
// background job is a real defragmentation, on a simulated volume with a limited bandwidth. A trial is discarded,
// before any tool is asked, if a hypervisor takes 5% of the CPU time.
//
// Package tests/testkit/trials keeps recorded trials, which this package's tests score again.
package diagnoses
