// Package simnet is a network between members of one process, for tests and simulations: it carries the messages
// of stages/replicate/peer's edges and loses, delays, reorders or cuts them as a seed and the test decide.
//
// Owns:       the way between each two members: a queue and what is on it.
// Receives:   batches of raft messages from members; faults from the test.
// Emits:      to each member's inbox what reaches it, in the words of the real network.
// Invariants: a message that arrives is a copy, encoded and decoded on the way, so that members share no memory.
//
//	Without reordering, one way keeps its order. What Send did not refuse may be lost, but MsgProp is either
//	delivered, lost with its link, or reported as unsent. Gone follows the last message of a member that has
//	crashed.
//
// When full:  Send refuses. A member that takes nothing in holds up the ways to it, and no others.
// Restart:    a member that joins again under its id gets empty queues.
//
// Time is that of the testing/synctest bubble in which everything runs; which messages are lost, and how long each
// takes, depend on the seed and on the order in which they were sent.
package simnet
