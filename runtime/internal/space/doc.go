// Package space keeps a member from filling the volumes of its database and its log.
//
// Each volume has a reserve. As free space shrinks, these measures apply in turn:
//
//   - The log ends its segments early, and the member purges them as soon as a snapshot covers them.
//   - Client writes wait until the writes in flight have reached the disk.
//   - At the reserve, the member raises NOSPACE. It disarms the alarm when there is room again.
//   - At the floor, a part of the reserve, the member drops entries from its peers and stops copying databases.
//   - Below the floor it deletes a ballast file, in case another program has taken the rest.
//
// None of this changes the effect of a committed entry. Only the replicated alarm does.
package space
