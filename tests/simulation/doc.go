// Package simulation is the project's main test. It runs whole clusters in virtual time, with their mechanisms in ever
// new combinations, and checks what their clients see.
//
//	go test ./tests/simulation                                      # a few fixed seeds
//	go test ./tests/simulation -run 'Seeds$' -v -timeout 0 -for 1h  # new seeds, on all cores
//	go test ./tests/simulation -run 'Seeds$' -seed 17 -times 10     # one seed again
//	go test ./tests/simulation -run Known -v -timeout 0 -mutants    # checks that seeds find bugs that were fixed
//
// With -v, the report says how often each automatic mechanism has acted. A short run leaves many at zero.
//
// # A world
//
// The members are the daemon that ships, with its peer transport, both values of --transport, JSON and TLS. Some
// clients reach them through the gRPC proxy. Package cluster runs them on simulated machines and connections.
//
// A seed draws a world (world_test.go): the number of voters and learners, their settings, the latency of links and
// disks, and a subset of the faults, of the operator's tasks and of the clients. Leaving most of them out of each world
// is called swarm testing. It lets the rest go further than they would if everything happened at once.
//
// A run founds the cluster, starts the clients, and applies faults and tasks for a minute or so. It then heals
// everything and waits for the members to recover. Some worlds end by putting all directories back to older copies.
//
// # The promises
//
//   - Calls are linearizable and durable (registers_test.go, with tests/testkit/history). A call about a lease sees
//     what another member has acknowledged (dependent_test.go).
//   - A healthy quorum serves. Each of its members completes a call at least once in six election timeouts. It
//     gets 15 s more while the leader is slow or partly connected. NOSPACE is not raised while most voters have room
//     (referee_test.go).
//   - A renewed lease lives. It never ends before its TTL, and is lost only if a fault has delayed or failed its
//     renewal. An abandoned lease ends (leases_test.go).
//   - A watcher is never silently stale. It gets every event, or its stream ends (watchers_test.go, users_test.go).
//   - A lock has one holder, for clients that repeat a call until it succeeds (locks_test.go).
//   - Revoked means revoked. Afterwards, no write, membership change or change of an alarm by that user succeeds, and
//     no later value reaches them (users_test.go).
//   - A member serves only the cluster's data, also after directories have gone back to copies (copies_test.go,
//     observer_test.go).
//   - Trouble ends. A member that has its data never exits by itself. Once the faults stop, it catches up with a
//     bounded number of bytes, and sluice status finds nothing (nodes_test.go, recovery_test.go).
//   - The incident history is true. It blames no member and no client that had no fault, and misses no minute in which
//     a running member has failed a call (incidents_test.go).
//
// # A failure
//
// A failure prints the seed, the world and the end of its history, and saves the log of all members. Keep that log: a
// seed gives the same world, but goroutines run in any order and Raft draws its own timeouts, so a second run can take
// another course. tests/deterministic replays exactly, and checks the stages after every step.
//
// Each seed has a process of its own, with limits on memory and CPU time. If it reports that virtual time stands still,
// a goroutine waits for a sync.Mutex whose holder waits for simulated I/O. Make that mutex an iolock.Mutex.
//
// # What it leaves out
//
// Computing takes no virtual time, and the database is a real file that never stalls or tears. A pause holds up a
// member's sockets, its WAL and its replicate, apply and expire stages, but not its other goroutines. A memory limit
// sizes the queues and caches, but nothing measures the process. Clocks do not jump, and the kernel's socket state is
// missing. There is no etcd, no older release, no S3, no websocket and no change of certificates. Tests with real
// processes cover those.
//
// A killed process can still finish an upload to the archive, or a backup.
//
// A member that is cut off from a leader which the others still reach need not serve. Service under a slow leader is
// not checked after an earlier handover. Package scenarios has the situations that are written by hand, such as that
// broken link.
package simulation
