// Package rules turns the members' counters into conditions. It does no I/O and reads no clock. table.go lists the
// rules in their order, and everything that an operator sees is a view of their results:
//
//   - The status, the page and the gauge behind the alerts show every fault ([Findings]).
//   - The advice is the first cause, after any fault that stops the clients ([Advise]).
//   - An incident is a minute with a fault or with harm to calls, and the first of them is its title ([Faults],
//     [Harms]).
//
// "OK" needs evidence: a job that has never succeeded is as old as its process, and a member without current figures is
// a finding. The table in tests/browser/faults_test.go ties each lasting fault to a finding and an alert.
//
// # Causes
//
// The members' verdicts name the causes, and the rules sum them: those of a sample of all requests, and with more
// weight those of the slow calls, because operators ask about the tail. The advice names the largest cause with its
// members, and says that it is not sure if the next one is close. If the verdicts name only a step, it says so and
// offers no cure. Beside a slow, refused or failed call, the answer is never "clients" or "idle". The sum has two
// exceptions. The pause of a member that other programs have starved counts as CPU time, and the CPU time of a full
// load is left out of the comparison with a fault. The tests replay recorded trials; see package tests/testkit/trials
// before you change a rule.
//
// A setting is recommended only if work measurably waits at its limit. A limit also makes work wait when the disk or
// the CPU behind it is saturated. Raising it then only moves the queue, so the resource is reported instead. The
// exceptions are a disk that has bandwidth to spare for larger syncs, and a tightened watch mailbox: moving that queue
// is what lets writes finish sooner.
//
// A wait matters from 15% of the request time, or 5% at a limit that is tighter than its default. A mailbox between two
// stages otherwise counts only for the time in which it is full and the next stage is idle.
//
// # Limits
//
//   - The rules have one member's view. With voters that announce nothing, such as etcd, the failures tolerated are an
//     upper bound. Standbys do not count, because a replacement takes time.
//   - The times of scrubs and backups come from each member's own clock, and a restart resets that of the scrub.
//   - Settings are compared only among the members that report their checksums.
//   - The time until a database is full extrapolates the last minute, ten minutes or hour: the shortest in which the
//     file grew steadily. There is none in the first minute after a start or a defragmentation.
//   - The commands in a finding lack TLS flags and credentials, which etcdctl's variables can supply.
package rules
