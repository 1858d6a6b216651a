// Package lineage keeps two clusters with the same IDs apart.
//
// Under --initial-cluster-state=new, member and cluster IDs derive from the flags. Members that have lost their data
// therefore bootstrap a second cluster whose Raft messages look like those of the first. Raft would mix the two logs,
// or replace a survivor's database with a snapshot.
//
// So every new data directory gets a random ID. Each member remembers from which directory every member has served
// clients, and peers exchange these records with their requests. Two members whose records conflict refuse each other.
// Any two quorums share a member, so a survivor also recognizes a second cluster through a peer that it has never met.
//
// After a refusal, a member stops in three cases, and otherwise reports the peer:
//
//   - Its own ID has served from another directory, and it has not served yet. It has lost its data.
//   - Its own ID has served from another directory, and that cluster still has a quorum. It is the second cluster.
//   - So many voters serve another cluster that the rest are no quorum, or its log contradicts its leader's while it
//     refuses a voter. It is a survivor, and changes nothing.
//
// A member of the second cluster refuses writes once it has met a survivor that it lists, until that is removed or
// returns with the second cluster's data. It knows its side because the survivor remembers it with another directory,
// and not the reverse. A stray member of a second cluster therefore never stops the first.
//
// A directory that already has data but no readable record, as after an upgrade from etcd, has no ID. It may be the
// directory that its peers remember, so it is never refused for its own sake. etcd and older releases send no records,
// and are not checked.
package lineage
