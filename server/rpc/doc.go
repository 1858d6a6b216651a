// Package rpc implements the gRPC services of a member.
//
//   - Owns: client streams, the read budget and the grpc_server_* metrics.
//   - Receives: client requests; results and encoded responses from the member.
//   - Emits: proposals, read barriers, and watch and lease calls to the member.
//   - Invariants: every request passes the same checks, in etcd's order. A request's bytes are valid until its
//     handler returns, and are freed exactly once. No view is held while waiting for the network, although a large
//     response may pin the memory of its values for another second.
//   - When full: the member delays or rejects proposals. Large reads queue fairly for the read budget, and leave the
//     queue when they are cancelled.
//   - Restart: holds nothing durable.
//
// Hot methods (KV, Watch, LeaseKeepAlive) have their own handlers, which decode directly into the types of
// stages/wire. The others use the generated registration.
//
// server/conn has the listeners and the state of each connection. The packages below this one do the rest:
//
//   - calltrace: what is traced as one request
//   - response: response buffers and the read budget
//   - watchsend: sending of watch responses
//   - requesttext: requests as text for the log
//   - release: admission of requests that free a lock, a lease or history
//   - concurrency: the Lock and Election services
package rpc
