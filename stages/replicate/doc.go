// Package replicate is the raft loop: it orders what is proposed and says when it is committed.
//
// Owns:       the raft.RawNode; the in-memory raft log; leadership; the progress of the peers; the credits
//
//	towards persist and apply, and what waits for one.
//
// Receives:   acknowledgements with conf-change verdicts from persist and apply; proposals, read rounds and
//
//	leadership transfers from propose; raft messages and connection events from the peers; entries that were
//	read back from segments; Room; Tick.
//
// Emits:      Append and Checkpoint to persist; Reread to its reader, one at a time; Batch and Install to apply, and the wish for a snapshot that a
//
//	follower needs; messages to peers; the news of a forgotten leader to whoever campaigns; read indexes,
//	refusals, the standing of the leader, the backlog in bytes and conf-change results to propose; stamps of
//	commits, of followers' answers and of read rounds; the contexts of other members' sampled entries to Noticed.
//
// Invariants: it never waits for another stage. Storage messages leave in raft's order, none is lost, and a
//
//	response is stepped or sent only after the write it belongs to was acknowledged. ApplyConfChange is
//	called for a batch's changes before that batch's response is stepped, and their results leave after.
//	Install leaves before the response that tells raft of the snapshot. A leader answers no read before
//	it has committed an entry of its own term, also when it is alone (see core.read).
//
//	A vote request is sent only after term and vote are durable. A membership change is applied, or announced
//	as committed, only after a commit index that covers it is durable. See "Durability" below.
//
//	A proposal that raft will not take while leadership moves is held, for a while, and proposed once.
//	What a leader has decided itself (ProposeAs) is proposed by it in that term or not at all.
//
//	A membership change reaches raft only directly after it has passed Config.Check, with every earlier one applied.
//
// When full:  proposals, read rounds and peer messages wait in their mailboxes. Without a credit the next
//
//	Append joins, in order and with all its responses, the one that waits here, and Batch likewise; what
//	bounds both is propose, which stops handing over above its limit of bytes appended but not applied. A
//	follower drops MsgApp while more than AppendBytesMax bytes wait for its disk, or more than ApplyBytesMax are
//	committed but not applied; raft sends them again. A leader with such a backlog delays forwarded proposals.
//
// Turns:      whatever wakes it, a turn takes all that waits in every inbox and makes one Ready of it. What nobody
//
//	waits for wakes nobody: an Append that tells only of a newer commit index stays here until the next one, a
//	checkpoint or a tick takes it along, a follower does not tell its leader twice what it stores, and apply leaves its acknowledgement for the next turn unless something
//	here waits for it.
//
// Restart:    the log, hard state and conf state come from persist's WAL and apply's members, see Boot.
//
// The log holds every entry at its full size from the moment that the Ready is taken. Memory is cut every 100 applied
// entries to the newest CatchUpEntries, earlier if they are more than LogBytesMax, never above the applied index. What a
// follower may still need of the rest - because it lags by no more than CatchUpEntries, or because it comes behind a
// snapshot that is being made, sent or installed - stays in persist's segments, up to PastBytesMax bytes. raft is told
// that it has it; when it asks, a reader is sent for it and raft tries again when it is here, a window of some MiB at
// a time (past, reread.go). So a joiner is sent one snapshot, however much is written meanwhile. A follower whose
// leader's process has died forgets it (Gone), at most once per election timeout. raft draws election timeouts from
// its own random source; nothing else here is random.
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
//   - MsgApp, MsgHeartbeat: term and vote, and the commit of any membership change that it announces. The entries need
//     not be durable, because the leader counts its own copy only after the sync.
//   - MsgSnap: term and vote, and the database at the snapshot's index.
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
