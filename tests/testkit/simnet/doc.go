// Package simnet is a network between the members of one process, for the tests of runtime. It carries the messages
// of stages/replicate/peer's edges, and delays or cuts them as a seed and the test decide.
//
//   - Owns: the link between each pair of members: a queue and the messages in flight.
//   - Receives: batches of Raft messages from members; faults from the test.
//   - Emits: to each member's inbox, the same inputs as the real network.
//   - Invariants: a delivered message is an encoded and decoded copy, so members share no memory. Each direction of a
//     link keeps its order. A message that Send accepted may be lost, but MsgProp is either delivered, lost with its
//     link, or reported as unsent. Gone follows the last message of a member that has crashed.
//   - When full: Send refuses. A member that receives nothing blocks only the links to it.
//   - Restart: a member that joins again under its ID gets empty queues.
//
// Everything runs in a testing/synctest bubble and uses its time. How long each message takes depends on the seed
// and on the order in which they were sent.
package simnet
