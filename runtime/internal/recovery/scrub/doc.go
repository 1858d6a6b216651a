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
// cannot be compared check their own data, which needs no entries and fences nobody.
//
// Invariant: while the membership does not change, verdicts leave a majority of the voters unfenced. A fence needs a
// majority that was unfenced when it answered the round, and a member ignores a verdict once it has answered a later
// round. So no verdict can fence a member of the latest such majority. Precautionary fences have other causes, and can
// affect all members at once.
//
// Messages may be lost, repeated or reordered. Nothing is durable except the fence. core decides, Node connects it to
// a member, and Scrubber runs a Node on goroutines.
package scrub
