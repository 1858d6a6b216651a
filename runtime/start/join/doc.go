// Package join implements --initial-cluster-state=auto: a member without data founds a cluster, joins one, or waits.
//
// # An ID belongs to one disk
//
// An empty member draws a random ticket, stores it, and derives its member ID from it. Founders and leaders list the
// member under that ID, and the ticket is deleted once the log exists. A member that loses its disk therefore returns
// with another ID, however little the cluster has heard of it, and can neither vote twice nor disown an entry. An
// entry that an operator has added is replaced too. Its ID is taken on trust, as with --initial-cluster-state=existing,
// only beside members without auto, and for a second voter, without which nothing can commit.
//
// # Rounds
//
// In each round, an empty member sends its [applicant] record to all its contacts: the members of --initial-cluster,
// the members that those know, and any member that has dialed it. Each responds with its own record or its cluster.
//
//   - If a cluster lists its ID, it joins.
//   - If there is a cluster, it names that cluster in its record, which asks for admission. The leader calls back,
//     and package roles removes the member's old ID and adds the new one.
//   - If all contacts are empty, the first voter by name founds a cluster with a random ID. The responses of one round
//     are not simultaneous, so it needs the same tickets in two rounds in a row. Without --initial-restore, every
//     member must also have found its archive and its backup directory empty.
//
// A contact that does not respond never counts as empty: a cluster is founded only when every listed member says that
// it has no data.
//
// The first state is a snapshot, which Raft sends to the others. If it is lost before any of them has it, they restart
// and begin again.
package join
