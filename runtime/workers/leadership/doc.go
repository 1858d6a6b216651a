// Package leadership moves raft leadership: on request, before a stop, after this member's removal, when it is unfit to
// lead or slow, and when the leader's process dies. It chooses every successor. It only asks raft for transfers and campaigns,
// so election safety remains raft's.
//
// When the leader's process dies, the survivors agree on one candidate by pre-vote, even with --pre-vote=false. That
// election takes two round trips and two syncs in a row. If it fails, the election timeout applies.
//
// A leader with a stalled disk keeps leading for up to a minute, unless Config.Urgent says otherwise. It then steps down
// only if a quorum of the other voters stores a new entry in at most half the time that the stalled write has taken. It
// therefore stays when all disks are slow, and when there are only two voters.
//
// A leader hands over for slowness in three steps, whatever the cause:
//
//  1. A hint costs no message. It is a late wake-up of the leader, a slow response to its polls, or a backlog.
//  2. After a hint of 10 ms, the leader surveys the voters: each follower pings the others for two seconds, and reports
//     the mean delays and the CPU time and bandwidth that it could use. Surveys that move nothing become rarer.
//  3. If two surveys in a row show a much faster voter with room for the load, the leader transfers to it.
//
// A voter that does not respond to the leader, while another one hears it, is a hint too. A voter that reaches more
// voters than the leader is then better, whatever its speed, and no pause delays that move. One that reaches fewer
// never is (reach.go).
//
// A transfer waits until the successor has the whole log, which never happens if the leader's link cannot carry it. So a
// leader whose entries need half an election timeout to commit resigns instead: the followers ignore it, and elect one
// of themselves as after its death. If its delay is also 100 ms or more, it does so after one survey, which lasts
// only a second if the backlog was there at its start.
//
// slow_core.go has those decisions, without clock or network. Reports also carry the age of the latest handover, so that
// all members back off together.
//
// Every transfer prefers a voter that has caught up, has room on its volumes and has a fast disk. A leader never steps
// down for one that would have to hand back, unless its own write has hung for five election timeouts. Writes wait for
// up to one election timeout. The pause between attempts doubles from 2 to 32 election timeouts.
package leadership
