// Package socket makes small reads and writes on a TCP connection cheaper.
//
// Package net tells the scheduler about every system call, in case it blocks. That wakes the runtime's monitor thread,
// which then polls every 20 µs and hands the caller's processor to another thread. Go's sockets are non-blocking, so a
// small transfer needs neither. Skipping both saves 5 to 8 % of a member's CPU time per linearizable get under
// load.
//
// The price is that a sleeping monitor wakes only at the next timer or announced system call. Until then it cannot
// preempt a request that computes for long. A running member always has a timer due within 100 ms, whatever its
// tracing and heartbeat settings: the tracer's pulse is one of several. Preemption can therefore start up to 100 ms
// later than usual. TestMemberNeverLetsTheRuntimeMonitorSleepLong checks that bound on the program.
package socket
