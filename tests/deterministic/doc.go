// Package deterministic simulates clusters on one goroutine, so that a seed always replays the same run.
//
// Each member is a member.Stepped: the shipped boot code, all six stages and compaction, with the real WAL on the
// fault disk and a real bbolt file. The seed chooses the cluster's size and limits, a mix of faults, the order of all
// steps, and raft's election timeouts. Clients send concurrent reads, writes and membership changes to any member, and
// may cancel them. They grant, renew and drop leases. Watchers start in the past or the future, read slowly, and resume
// on any member after their last event or header. Safety is checked after every step, and progress after healing.
//
// # Faults
//
//   - Stalls of the log disk, the database disk, both, a stage or the whole process, and a log that stays slow.
//   - Partitions, one-way links, and lost, duplicated or delayed messages.
//   - Kills and power losses: at random, in a stall, a write, a boot or a snapshot install, or right after a vote, an
//     election, a response or a membership change.
//   - Membership changes with and without the strict check, leader transfers, snapshots and backups.
//   - Members that ignore the term of a proposal and the leader's announcements, as etcd and older releases do, and
//     restarts into such a program while messages are queued for it.
//   - Repairs of any member at any time, with lagging donors, broken downloads and crashes.
//
// # Checks
//
//   - A term has one leader, across restarts.
//   - All members apply the same entry at each index, and their keys, revision and membership match a model.
//   - A committed or acknowledged entry is synced on a quorum and stays there.
//   - A member is at most its --raft-unsynced-bytes ahead of its WAL. Its database, snapshots, backups and log cuts are
//     never ahead of it, even while a deposed leader's entries are replaced.
//   - Messages follow the durability rules of package replicate. No follower rejects an entry that it has acknowledged.
//   - A member that does not advance is sent at most three times the entries that it lacks, and once more for each
//     MsgAppResp, silence or connection failure. Beyond that, one entry may be repeated per tick. Reads add nothing.
//   - Whatever log a member keeps for the others can be read back after a purge.
//   - A follower commits before its leader only writes of keys. Only committed read indexes reach propose or etcd.
//   - No read is stale, no request is applied twice, and no refused request is applied.
//   - A watch response has exactly the model's events up to the revision in its header, with their previous values.
//   - No lease ends within its TTL of an acknowledged renewal, and its keys are deleted in one revision.
//   - No member sends a read-index context twice.
//   - A change that passed the strict check leaves a quorum of live voters, unless it adds the second voter.
//   - Every crashed member starts by itself, with its term and vote. A repaired one has at least the term of the leader
//     that committed its copy.
//   - After the faults end, every member completes a write and a read, every watcher catches up, and every dropped
//     lease ends.
//
// Three more scenarios check that a majority in a generated state commits a write without an operator, that automatic
// membership changes keep the invariants of package roles, and that scrubbing finds a damaged minority and fences no
// sound member. The generated states follow faults, slow links, a slow disk, tight volumes or concurrent membership
// changes. With -mutants, the tests remove one safeguard at a time from a copy of the source, and must find a violation.
// Without the flag, a test checks that the text which each mutant replaces occurs exactly once in its file.
//
// # Founding and joining
//
// One scenario runs up to five machines with --initial-cluster-state=auto. Disks are emptied and return, lists and
// tokens differ, the cluster grows, and an operator requests changes meanwhile. An empty member boots in a coroutine,
// and each of its requests and replies can be late or lost. Each founded cluster has the checks above, and:
//
//   - No cluster is founded while a listed member has data or other flags, and two clusters never mix.
//   - No ID votes for two candidates in a term, whichever disk it runs on.
//   - A cluster with an emptied majority serves nothing.
//   - After the faults end, all machines become voters of one cluster. The operator only empties the disks of removed
//     members, of a cluster without a majority and of a second cluster, and makes the lists equal for that or a
//     founding.
//
// A run ends early if two disks take the ID of a second voter that an operator has added, which is taken on trust.
// Status requests, dials and the stop of a removed member are modelled. The scenario has no restore, authentication,
// forced start, repair, standby, or member without auto.
//
// # Pacing and limits
//
// The pacer's core runs in a model of its own: a log and jobs on a volume with generated limits. Every job must end,
// compaction must keep up, and pacing must neither exhaust the quota nor delay a member that takes no entries.
//
// The model leaves out defragmentation, orderly stops, the HTTP transport, lease checkpoints and the forwarding of
// renewals. Watches and leases run only in the main scenario, and in one that replaces a leader which still renews
// leases. Only the WAL loses unsynced data: database and snapshot files are real, and a database commit is atomic. A
// task that would block on a commit makes a stalled WAL catch up.
//
// # Longer runs
//
//	go test ./tests/deterministic -run StaysSafe -seeds 100000 -timeout 3h
//	go test ./tests/deterministic -run 'TakesEffectTwice|SurviveTheLeaders' -seeds 20000 -timeout 1h
//	go test ./tests/deterministic -run 'LastTheirTTL|NoStaleRead' -seeds 8000 -timeout 1h
//	go test ./tests/deterministic -run MajorityServes -states 10000 -v
//	go test ./tests/deterministic -run AutomaticMembership -role-seeds 1000
//	go test ./tests/deterministic -run FindTheirPlace -auto-seeds 20000 -timeout 2h -v
//	go test ./tests/deterministic -run ScrubbingFences -scrub-seeds 5000 -timeout 1h
//	go test ./tests/deterministic -run PacedJobs -pacer-seeds 10000
//	go test ./tests/deterministic -run 'Safeguards|PlantedBugs' -mutants -v
//
// go test ./... runs 12 seeds, -tags integration 200, and -tags long 600. A seed replays the same run on the same source:
//
//	go test ./tests/deterministic -run StaysSafe -seed 17 -seeds 1 -print-trace
//
// The archive has its own simulation, in runtime/backup/archive.
package deterministic
