// Package trial scores Sluice's diagnoses in blind trials. A generator chooses a cluster, a load and a cause, and the
// members are told nothing of them.
//
// A trial measures the load, adds the cause, and measures again. It counts only if the clients feel the cause: their
// mean latency grows by half (under a light load, also by 5 ms),
// a tenth of their requests fail, or their events come 200 ms late. The verdicts
// and the critical path explain only a request's duration, so they are scored where the latency has grown. A trial
// without a cause always counts. --trace-slow is set to that same latency.
//
// An answer is right if it names the cause and the member:
//
//   - The advice must also be cured by its command, if it prints one. A distant leader requires a command.
//   - The verdicts' answer is the one with the most time in the "slow request" lines.
//   - The critical path's answer is the span in which it spends the most time, summed over the slow requests. That
//     alone decides for a write's disk and for a limit. No span is named after a pause, a job or a lack of CPU time, so
//     the trace's verdict supplies the name if it is about that span's member. The verdict also decides for a wait
//     between members, for a read's catch-up, and for a flood. So the two scores are not independent.
//
// An answer that says "not sure" or names no cause, and a trace tagged so, is neither right nor certainly wrong.
// Slow requests give no answer unless one named cause has over a quarter of their time, and over 50 ms.
// Without a cause, the shared CPU is a right answer for a slow request, and for the advice under a saturating load.
//
// A trial stands for a fault that lasts: the advice's window begins with the fault, and slow requests count from 0.7 s
// later. It is discarded, before any tool is asked, if a hypervisor takes 5% of the CPU time.
//
// All faults are simulated on one machine. The data is in memory, and a slow disk is a delay of every sync. The
// background job is a real defragmentation, on a simulated volume with a limited bandwidth.
package trial
