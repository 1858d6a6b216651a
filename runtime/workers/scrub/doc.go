// Package scrub finds damaged data by comparing the members, and decides when a member is fenced.
//
// A pass covers the whole store in slices. Each slice takes one round:
//
//  1. The leader announces a token and a position. The members confirm that they are ready.
//  2. The leader proposes a no-op with the token. Each member takes a view at exactly that entry.
//  3. Each member checks the slice outside apply and reports its digest, or a fault, or that it abstains.
//  4. The leader sends all reports to all members as the verdict. Each member draws its own conclusion.
//
// The verdict also holds the next position, so any member can continue the pass when it becomes leader. Members that
// cannot be compared check their own data, which needs no entries and leads to no verdict. A member that fails its own
// check is also reported to its fence.Guard, which may fence it as a precaution.
//
// Invariant: while the membership does not change, verdicts leave a majority of the voters unfenced. A fence needs a
// majority that was unfenced when it answered the round, and a member ignores a verdict once it has answered a later
// round. So no verdict can fence a member of the latest such majority. Precautionary fences have other causes, and can
// affect all members at once.
//
// Messages may be lost, repeated or reordered. Nothing is durable except the fence. core decides, Node connects it to
// a member, and Scrubber runs a Node on goroutines.
//
// # What is compared
//
// The members compare the revision and the compaction revision, the keys and their readable history, member IDs,
// learner flags, alarms, the auth state, and lease IDs and granted TTLs. TTLs up to 75 s count as equal, because each
// member raises them to its own minimum. Password hashes are not compared, because before etcd 3.5 each member salted
// its own. Each member also checks its file against its memory. A failed check or an unreadable page counts as a
// difference, and does not stop the member. HashKV would not do: it ignores leases, auth and cached values, depends on
// the progress of compaction, and cannot tell a diverged revision from a slow member.
//
// A pass reads 8 MiB a second in slices of 32 MiB, or at full speed while all voters are fenced. A member abstains if a
// slice takes over 5 s or its database must be remapped. A slice gets up to three rounds while a member abstains or
// differs. A member that gets no comparison for two intervals checks itself, which does not count as a clean pass.
//
// # Verdicts
//
// A member is fenced if all of these hold:
//
//   - It differs in two consecutive rounds.
//   - The members that it differs from are unfenced voters, at least two, and a majority of all voters.
//   - Every voter is up and announces the same apply version, so that a bug of an older release cannot outvote an
//     upgraded member.
//
// A fence is lifted after a complete pass in which the member agrees with a majority:
//
//   - That majority may include fenced voters if an unfenced one is among them and none disagrees.
//   - Voters that are fenced as a precaution need no unfenced one. A sole voter lifts such a fence after checking its
//     own data.
//   - A repaired member holds its donor's data, so it does not count against a voter that differs and has not been
//     outvoted.
//
// A fenced member or a donor can request a pass. That runs in a mixed cluster too, if the leader and a majority of the
// voters have the same apply version.
package scrub
