// Package leadership moves raft leadership: on request, before a stop, after this member's removal, when it is unfit to
// lead, and when the leader's process dies. It chooses every successor. It only asks raft for transfers and campaigns,
// so election safety remains raft's.
//
// When the leader's process dies, the survivors agree on one candidate by pre-vote, even with --pre-vote=false. That
// election takes two round trips and two syncs in a row. If it fails, the election timeout applies.
//
// A leader with a stalled disk keeps leading for up to a minute, unless Config.Urgent says otherwise. It then steps down
// only if a quorum of the other voters stores a new entry in at most half the time that the stalled write has taken. It
// therefore stays when all disks are slow, and when there are only two voters.
//
// Every transfer prefers a voter that has caught up, has room on its volumes and has a fast disk. A leader never steps
// down for one that would have to hand back, unless its own write has hung for five election timeouts. Writes wait for
// up to one election timeout. The pause between attempts doubles from 2 to 32 election timeouts.
package leadership
