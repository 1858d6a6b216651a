// Package space makes every decision about the free space on the volumes of a member's database and log.
//
// Each volume has a reserve. As free space shrinks, these measures apply in turn:
//
//   - The log keeps no more than --max-wals for a member that lags, if that would leave no room to copy the database.
//   - The log ends its segments early, and the member purges them as soon as a snapshot covers them. While a voter
//     is down, it puts that off for as long as it can.
//   - At the reserve, the member announces that it is low on space. It keeps working while a quorum has room.
//   - When the volume is critical, package leadership makes a leader hand over to a voter that has room.
//   - At the floor, a part of the reserve, the member drops entries from its peers, stops copying databases and sends
//     its clients to the other members.
//   - Below the floor it deletes a ballast file, in case another program has taken the rest.
//
// NOSPACE is active while too few voters have room. That alarm has the ID system.VolumeAlarmID and belongs to no
// member, so any voter can end it, also after a restart or the removal of the member that raised it.
//
// None of this changes the effect of a committed entry. Only the replicated alarm does.
//
// A voter that no other voter can reach counts as having room until some voter is critical. Members that run etcd or
// have no reserve always count as having room, and learners never count. The alarm ends with a margin of a quarter of
// the reserve, and pages that a compaction has freed count as room.
package space
