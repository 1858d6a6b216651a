// Package autodefrag defragments a member's database and clears NOSPACE alarms without an operator.
//
//   - A member defragments at most hourly when half of its file, and at least 64 MiB, is free.
//   - It does not wait for the hour if the cluster rejects writes and a smaller file would change that.
//   - In quota mode, it also defragments a file that is Scattered. Without --auto-defrag, that is all it does.
//   - It disarms its own alarm once its file is below 80% of the quota.
//   - The leader disarms the alarms of former and fenced members. Nobody disarms the alarm of any other member.
//
// Members take turns without a coordinator. Each announces that it is defragmenting, then asks its peers, and
// withdraws if one of them is defragmenting too. Of two members that can reach each other, at least one sees the
// other's announcement. The lower ID goes first afterwards.
//
// A copy waits up to a minute for a compaction to free its pages. During an alarm, it is enough for it to leave either
// the reserve or the WAL's segments free. A member keeps its alarm for up to five minutes while peers are still
// defragmenting.
package autodefrag
