// Package propose admits requests, hands them to raft in batches, and delivers their outcomes to the callers.
//
//   - Owns: the request registry; the client and system lanes; fair queuing among clients; the admission gates; the
//     read rounds; the one outstanding conf change.
//   - Receives: requests, conf changes, withdrawals and read barriers from the RPC handlers; results and published
//     indexes from apply; read indexes, refusals, the leader's standing and the backlog from replicate; Tick.
//   - Emits: batches of entries, conf changes (alone) and read rounds to replicate; outcomes to the callers, who fill
//     in their own trips; the trips of requests without a caller to the Finisher.
//   - Invariants: a request ID is used once per process. A request is handed to replicate again only after replicate
//     has given it back, when no copy of it can be committed. Outcomes are matched by ID, so a late result never
//     completes a newer request. A withdrawn request that raft does not have yet is never proposed. A barrier returns
//     nil only after a round that was requested after the call, and after a view of at least its index is published.
//   - When full: a handler waits for room in its lane, up to the request's deadline. apply and replicate never wait:
//     their mailbox has room for the outcome of every request in flight.
//   - Restart: holds nothing durable. IDs start from a timestamp, so those of an earlier process are not reused.
//
// # Goroutines
//
// One goroutine, the loop in Run, changes the registry, which has no lock. The exported methods are the senders' ends.
// Events travel through mailboxes and are received in batches. Inputs of which only the newest value matters are
// stored atomically, followed by a wake-up. The read barrier is the one exception: sharedBarrier has a mutex, and its
// comment gives the measurement that justifies it.
//
// The loop waits only for input. The calls to replicate, which may block, are made by a second goroutine, the
// forwarder. Results, confirmed reads, cancellations and timeouts are therefore delivered while replicate's intake is
// full, and no cycle of waits can pass through the loop.
//
// A waiting request needs no timer or goroutine of its own: cells are pooled, and deadlines are checked on Tick.
//
// # Flow control
//
// The lanes are paused while no leader is known, and while more than UncommittedBytes are appended but not applied.
// The system lane may exceed that limit by an eighth.
//
// Clients are served by fair queuing, which covers a few mailboxes' worth of requests; the rest wait in order of
// arrival. While several clients are active, at most FlightBytes, or one larger request, are in flight. Small requests
// from clients that do not use up their quantum get FlightBytes more. A single client may have UncommittedBytes in
// flight, if that is more. The default FlightBytes grows with the latency of an unloaded commit; see window.
//
// A request is refused at once above RequestBytesMax, when apply is more than GapMax entries behind the commit index,
// above WaitingMax or WaitingBytesMax, and above what its Share allows.
package propose
