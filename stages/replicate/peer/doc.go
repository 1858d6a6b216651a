// Package peer carries raft messages between this member and the others, in etcd's peer protocol.
//
// Owns:       the connections to and from each other member; one bounded queue per member and lane (control:
//
//	heartbeats, votes, read indexes, proposals, responses; log: MsgApp); who is known: members, remotes,
//	removed ones.
//
// Receives:   batches of raft messages from replicate; the members, as a level, from apply; HTTP requests of
//
//	the other members on the peer URLs.
//
// Emits:      received messages and connection events, in one order per peer, to replicate.
//
// Invariants: messages of one lane to one peer keep their order, unless a stream overtakes a request.
//
//	What Send did not refuse and did not report as unsent may have been sent. Only the log lane (MsgApp)
//	drops; raft is told once that the peer is unreachable, and again only after something was sent.
//	A peer that is slow, dead or lying costs the others nothing: each has goroutines, queues and limits of
//	its own, and what a frame claims to hold is given room only as it arrives.
//	Gone is reported behind the last message that the peer has sent, and only after both its streams ended
//	and all its addresses refused a new connection; not more often than once per election timeout, and not
//	behind a proxy, which answers for itself.
//
// When full:  Send never waits: it hands back what found no room. A full control lane first lets a batch join
//
//	the last one that waits. Received messages wait for replicate's inbox, which stops the reading of
//	that peer's connections only.
//
// Restart:    holds nothing durable; streams are dialled anew, and a snapshot that was coming in starts anew.
//
// The codec is etcd's for members of both kinds. Entries leave as the bytes that persist writes: their Data is
// never copied when it is large, and a few bytes of header when it is small. On the receiving side the Data of
// all entries of a frame alias the frame's own buffer.
//
// A member that answers 410 to a stream or 403 to a request, and names our cluster, says that this member was
// removed for ever: Input.Removed tells replicate, once, and the member stops itself as etcd does. A malformed
// version counts as an incompatible one; etcd dies of it.
//
// Without a stream, a lane sends requests. A Sluice member takes many messages in one. For any other member, appends
// and proposals are joined, and heartbeats and responses are replaced by later ones that cover them (batch.go). A
// backlog that is not cleared within WriteTimeout is given up like one whose request failed. A new stream does not wait
// for a slow request (overtake.go).
//
// Sluice members know each other by a header, which etcd ignores. Between them a snapshot whose connection broke
// goes on where it stopped (snapsend.go), and /sluice/ holds calls that only they make (Handle, Call).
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
