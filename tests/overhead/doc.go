// Package overhead bounds the work that real members do for a request. It counts wake-ups, syncs, messages and
// allocations, which a busy machine does not change. Times are measured in bench.
package overhead
