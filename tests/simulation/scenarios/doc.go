// Package scenarios runs whole clusters in one process: the members that ship, with all their stages and gRPC
// services, over a simulated network (tests/testkit/simnet), with logs on simulated disks (stages/persist/wal/fault),
// under stock clients, in virtual time (testing/synctest). Everything is drawn from a seed: the number of members,
// sizes and limits, what the network does to messages, and the faults - partitions, deaths with and without notice,
// power failures that tear what was not synced, slow and stalled disks, orderly restarts, members replaced.
//
// What the clients saw is judged by tests/testkit/history: linearizable, durable, watches whole, leases kept; all members
// end with equal hashes; and once the faults stop, the cluster must answer again.
//
// A failure prints its seed, and
//
//	go test ./tests/simulation -run 'TestCluster$' -seed 17 -seeds 1 -v
//
// runs it again. The same seed gives the same faults and the same requests, but goroutines run in the order that
// the scheduler likes, and raft draws its election timeouts from a source of its own: a rare failure may need
// several runs. The nightly form is -seeds 1000; with TMPDIR on a file system in memory, and GOGC=300, it takes two
// thirds of the time, about 1.5 s of CPU for each seed.
//
// The databases are real files: bbolt maps them. A power failure leaves them as of the last write, which bbolt
// makes safe by itself; its ordering against the log is tested in stages/apply/backend and runtime. Clocks run at
// one speed and do not jump: nothing here reads the wall clock, durations come from the monotonic one.
package scenarios
