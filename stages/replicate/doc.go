// Package replicate is the Raft loop: it orders proposals, and says when they are committed.
//
//   - Owns: the raft.RawNode; the log in memory, and how much of it is synced; leadership; the peers' progress; the
//     credits for persist and apply, and the work that waits for one; the proposals that are bound to a term.
//   - Receives: acknowledgements from persist, and from apply with its verdicts on membership changes; proposals, read
//     rounds and leadership transfers from propose; Raft messages and connection events from the peers; entries that
//     were read back from the WAL; new limits; Tick.
//   - Emits: Append and Checkpoint to persist, and one Reread at a time; Batch, Install and requests for a snapshot to
//     apply; the stored index; messages to the peers; the loss of a leader to Failover; read indexes, refusals, the
//     leader's standing, the backlog and the results of membership changes to propose; timestamps; the trace contexts
//     of other members' sampled entries to Noticed.
//   - Invariants: it never waits for another stage. Storage messages keep Raft's order, and none is lost. An entry goes
//     to apply only once a majority has synced it. Every message obeys the rules under Durability. Raft learns of a
//     membership change before the response of its batch, and the client after it. Install leaves before Raft hears that
//     its snapshot is stored. A leader confirms no read before it has committed an entry of its own term, even alone.
//   - When full: proposals, read rounds and peer messages wait in their mailboxes. Without a credit, a new Append or
//     Batch is merged into the one that waits; propose bounds both by the bytes that are appended but not applied.
//     Beyond UnsyncedBytesMax, committed entries wait for the local sync. A follower drops MsgApp while more than
//     AppendBytesMax wait for its disk, or more than ApplyBytesMax for apply; Raft sends them again. A leader whose
//     apply stage is that far behind delays forwarded proposals. A follower that catches up delays its
//     acknowledgements while more than ApplyingBytesMax wait for apply.
//   - Restart: the log, the hard state and the membership come from the WAL and the database; see Boot.
//
// # Proposals
//
// A proposal that Raft does not take while leadership moves is held for a limited time, and proposed once. One from
// ProposeAs is proposed by this leader in that term, or not at all. A membership change reaches Raft directly after it
// has passed Config.Check, with every earlier change applied.
//
// Other proposals are bound to the current term if this member leads, or if Config.HonoursTerms says that its leader
// appends them only in that term. One that is missing when an entry of a later term is committed goes back to propose
// as Lost. A received snapshot hides outcomes, so it makes the stage forget all bound proposals. Up to BacklogBytes of
// them are kept, each for 30 election timeouts; further ones are sent without a term. When the stream to such a leader
// closes, proposals are tried again at each tick. They stay bound until the leader proves to be alive without it.
//
// # Messages
//
// The code around Raft may start an election sooner, or delay a message until it is durable, but never drops a response
// that Raft needs. It does ignore an acknowledgement beyond the end of the leader's log, which Raft cannot handle.
//
// What a member holds or sends because of a fault grows with the data that is missing, never with the number of reads
// or the time that has passed.
//
// # Turns
//
// Each turn takes everything that waits in all inboxes, and makes one Ready of it. Work that nobody waits for wakes no
// goroutine. An Append with only a newer commit index stays here until the next Append, checkpoint or tick. A follower
// does not repeat an acknowledgement. apply leaves its acknowledgement for the next turn unless something waits for it.
//
// # The log
//
// An entry is in memory from the moment that its Ready is taken. After every 100 applied entries, the log is cut to the
// newest CatchUpEntries, or to LogBytesMax if that is less, but never above the applied or the synced index. Older
// entries, the past, stay in the WAL. They are read back a few MiB at a time when Raft asks for them. Within the bounds
// of Retention, these are kept:
//
//   - On every member, what the WAL keeps anyway, so that a change of leader loses nothing.
//   - While the volume has room, also what a follower lacks, and on every member the newest entries while a voter is
//     down. Both rules end where a snapshot is cheaper. They do not apply if CatchUpEntries is below its default.
//   - On the leader, what a follower lacks that responds and lags by at most CatchUpEntries, or will need after its
//     snapshot, up to four times the cost of a snapshot. A new member therefore needs only one.
//
// After CatchUpEntries, a member with an empty log always gets a snapshot. After a restart, the past begins at the
// newest local snapshot: an upgrade, a repair or a forced start may have changed the database without an entry.
//
// A follower forgets a leader whose process has died or that has resigned, at most once per election timeout. It ignores
// the appends and heartbeats of one that has resigned for that long. Only Raft's election timeouts are random.
//
// # Applying before the local sync
//
// Up to UnsyncedBytesMax of committed entries go to apply before this member has synced them, so that one stalled disk
// delays no request. A membership change waits for the sync, and so do the entries after it or after a received
// snapshot. A follower's lead over its disk also ends where the leader stops sending: after 65,536 unacknowledged
// messages, or after 1 MiB if the leader was elected during the stall. Such a leader sends only with each heartbeat.
//
// A stall costs no more as reads or time go on. A leader sends each entry of a probe once, a MsgApp without news once
// per tick, and no second snapshot before the follower has acknowledged or rejected the index of the first. Once a
// follower has 512 unacknowledged messages and is silent for an election timeout, it is only probed. A follower keeps
// no repeated frame, and one response of each kind per peer for its next write. If an older leader or etcd repeats its
// probe, the follower delays its heartbeat responses, which limits that to about 2 MiB per election timeout.
//
// The stored index is the last entry that is committed and synced here, together with a term in which it is committed.
// Entries of a deposed leader stop counting as soon as they are replaced in memory. The database and the archive wait
// for that index.
//
// # One round trip
//
// Among at most three voters, the leader and any follower are a quorum. Two shortcuts use that, so that a call through a
// follower takes one round trip. Both need a leader that is a voter and has committed an entry of its term. Neither
// depends on a clock, and the leader's applied membership decides, as it does for Raft's own quorums.
//
// Reads. A round of heartbeats shows that a quorum was still in the leader's term after a read began, so that no later
// leader had committed anything. For a voter's read, the leader responds at once instead. It is in its term when it
// responds, and the follower drops a response from an earlier term, so the two are that quorum. etcd does so too.
//
// Writes. After each sync, the leader announces its synced index. A follower commits up to the lower of that and its own
// synced index, if that entry and the announcement are of its current term. The entry is then on a majority of disks in
// its own term, and neither member has voted in a later term without it. So every later leader has it. The leader
// announces only while that saves time: no member runs an older program, the nearest voter is at least 1 ms away, and
// commits follow the leader's sync within one and a half such round trips.
//
// A follower can thus acknowledge a write before the leader has committed it. Five rules keep that invisible:
//
//  1. Every read index covers what was announced when the request arrived, including the leader's own and a learner's.
//  2. An index that is not committed never reaches propose, etcd or an older release, which would wait for an entry that
//     may be replaced. The leader or the follower holds it until it is committed, and drops it when the term ends.
//  3. Only puts, deletes and transactions are announced. An announcement stops before any other entry until the leader
//     has committed that. So its commit index covers every acknowledged grant, revocation, alarm and change of users.
//  4. Nothing is announced while the leader's log has an unapplied membership change. Otherwise a follower could learn
//     of its commit before that is durable on the leader.
//  5. A put attaches a key to a lease, so LeaseTimeToLive with keys first waits for Announced, or for a read index.
//
// While no follower can sync, an announced entry stays uncommitted, and reads wait as writes do.
//
// # Durability
//
// This is what must be durable on the sender before a message leaves:
//
//   - MsgVote: the term, the own vote and the whole log. Otherwise the member could lead a term, crash, and lead it
//     again with different entries.
//   - MsgVoteResp: term and vote. Raft delays MsgPreVoteResp in the same way.
//   - MsgAppResp: the term, and the entries or snapshot that it acknowledges, because the leader counts it towards a
//     commit.
//   - MsgApp, MsgHeartbeat: term and vote, and the commit of any membership change that it reveals. The entries need
//     not be durable, because the leader counts its own copy only after the sync. Those that it announces must be.
//   - MsgSnap: term and vote, and the log and the database up to the snapshot's index.
//   - MsgTimeoutNow, MsgReadIndexResp: term and vote, because only a leader sends them.
//   - MsgHeartbeatResp, MsgPreVote, MsgProp, MsgReadIndex, MsgTransferLeader: nothing.
//   - The response to a snapshot upload: the received file, to which the WAL is about to refer.
//   - The rejection of a removed member: the commit of its removal, because that member shuts down for good.
//
// # Slow disks
//
// Without a leader, the election timer pauses while the member writes its term, vote or entries. Once the member has
// voted, its election timeout is longer: up to 4 times if its last sync was slow, and up to 16 times after terms that
// elected nobody although a quorum was present. The latter ends once a leader is known. In a split vote it applies only
// to the worse candidate, and up to 4 times. So a majority elects a leader even if one member's syncs take 2.5
// election timeouts, but does not keep waiting once slow links have recovered. Without the measured sync, and with
// syncs of 1.2 s, about half of the simulated failovers took a second term.
package replicate
