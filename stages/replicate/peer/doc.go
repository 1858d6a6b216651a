// Package peer carries Raft messages between this member and the others, in etcd's peer protocol.
//
//   - Owns: the connections to and from each peer; the known members, remotes and removed members; one bounded queue
//     per peer and lane. The control lane has heartbeats, votes, read indexes, proposals and responses, and the log
//     lane has MsgApp.
//   - Receives: batches of Raft messages from replicate; the members, as a level, from apply; the peers' HTTP requests
//     on the peer URLs.
//   - Emits: received messages and connection events, in one order per peer, to replicate.
//   - Invariants: messages of one lane to one peer keep their order, unless a stream overtakes a request. A message
//     that Send neither refused nor reported as unsent may have been sent. Only the log lane drops messages; Raft is
//     told once that the peer is unreachable, and again only after something was sent. A slow, dead or lying peer does
//     not affect the others: each has its own goroutines, queues and limits, and memory for a frame is allocated only
//     as its bytes arrive. Gone is reported after the peer's last message, and only once both its streams have ended
//     and all its addresses have refused a new connection. It is reported at most once per election timeout, and never
//     behind a proxy, which responds in the peer's place.
//   - When full: Send never waits; it returns the messages that found no room. A full control lane first merges a batch
//     into the last queued one. Received messages wait for replicate's inbox, which stops the reading of that peer's
//     connections only.
//   - Restart: holds nothing durable; streams are dialled again, and an incoming snapshot starts over.
//
// The codec is etcd's, for both etcd and Sluice peers. Entries are sent as the bytes that persist writes: their Data is
// never copied when it is large, and is a few bytes of header when it is small. On the receiving side, the Data of all
// entries of a frame alias the frame's own buffer.
//
// A peer that responds with 410 to a stream or 403 to a request, and names our cluster, says that this member was
// removed permanently. Input.Removed tells replicate, once, and the member stops itself as etcd does. A malformed
// version counts as an incompatible one, whereas it crashes etcd.
//
// Without a stream, a lane sends requests. A Sluice member takes many messages in one. For any other member, appends
// and proposals are joined, and heartbeats and responses are replaced by later ones that cover them (batch.go). A
// backlog that is not cleared within WriteTimeout is given up like one whose request failed. A new stream does not wait
// for a slow request (overtake.go).
//
// Sluice members recognize each other by a header, which etcd ignores. Between them, an interrupted snapshot transfer
// resumes where it stopped (snapsend.go), and /sluice/ serves calls that only they make (Handle, Call).
//
// A leader that resigns drops its unsent appends, and resets its streams (discard.go).
//
// Sluice members also refuse each other if they belong to two clusters with the same ID (lineage.go).
//
// A MsgProp with a term is written only to a stream whose reader has said that it honours the term (bound.go).
//
// Addresses are reused, so a kept connection can lead to another member than its URL names. A request for a
// particular member names it, and any other member refuses the request and closes the connection. etcd, older releases
// and a member under repair do not check that in calls, so the kept connections to a peer are also dropped whenever it
// accepts a stream.
//
// Rule: contract/disk-and-peer.md section 11; design.md section 2, rule 5.
package peer
