// Package reconfig is the one check of membership changes: additions, removals, promotions and updates, whether a client
// or a worker asks for them.
//
// The replicate stage runs the check just before it gives a change to raft, when every earlier change is applied. A
// follower does so before it forwards the change, because the leader may be etcd or an older release. Only the
// leader's check is final. It sees the membership on which the change takes effect, and counts a member as alive only
// if that member responds after the change has become due, and has stored what was committed by then.
//
// The member that receives a request decides on its [Policy], as in etcd, so the policy travels in the change.
//
// # The strict check
//
// The voters that remain must include a quorum that has started and is alive. The exception is etcd's: a sole voter may
// add a second one. As in etcd, a learner is added only if a voter could be, and the member that receives an addition or
// the removal of a connected voter must have been connected to that quorum for five seconds.
//
// A fenced voter still votes and appends, so it counts as any voter does in etcd. But it may stop at a damaged page,
// and it cannot be repaired while the quorum needs it. A change that makes the quorum rely more on fenced voters is
// therefore refused. The operator can remove those voters first. The same holds for voters that are low on disk
// space.
//
// A learner is promoted only if it is alive by the same rule as a voter, and is neither fenced nor low on space. As with
// etcd's rule that it has 90 % of the log, no policy turns that off.
//
// A new peer URL needs no quorum check: a member that nobody can dial still dials its peers, and keeps replicating.
//
// Rule: contract/client-api.md section 10.
package reconfig
