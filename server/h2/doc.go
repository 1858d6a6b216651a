// Package h2 is a gRPC server with its own HTTP/2 implementation. It does what grpc-go's server does, at a fraction of
// the cost.
//
//   - Owns: the frames, header compression, flow control and calls of each connection; the goroutines of unary
//     handlers.
//   - Receives: connections that have completed their handshake, and their requests.
//   - Emits: calls to the handlers of the registered services, with grpc's own types; responses to clients.
//   - Invariants: a connection's frames are written in the order of their creation, by one goroutine at a time. A
//     buffer from a codec or a pool is freed exactly once. The reading goroutine waits for a write only if the client
//     sends faster than it reads. A call that waits for its client's window delays no other call.
//   - When full: a client's requests wait in its window until the handler takes them. A handler's messages wait in the
//     call's own queue, and SendMsg blocks, until they fit in the client's window and the connection has less than
//     outBytesMax of pending output. Calls above the limit are refused. A connection is not read while more than
//     outBytesMax of small frames are pending, or more than orphansMax of its cancelled calls still run. A
//     RequestBudget makes large requests and writes wait.
//   - Restart: holds nothing durable.
//
// If a connection has a handler for requests other than gRPC, they are served as net/http serves them (web.go).
//
// One mutex guards all the state of a connection that goroutines other than its reader use. Nothing blocks while it is
// held.
//
// # Files
//
//   - server.go: the state that all connections share
//   - conn.go: a connection's life cycle
//   - read.go, and the files named after frames: input
//   - write.go: output
//   - stream.go: a call's state
//   - context.go: a handler's context
//   - unary.go and streaming.go: running the handlers
//   - stop.go: the graceful stop
//
// # Differences from grpc-go
//
// A connection survives whatever it survives on grpc-go's server, even where RFC 9113 calls for an error, except for
// floods of empty frames, settings or header fragments.
//
// Responses differ where RFC 9113 or the protection of the server requires it:
//
//   - A header list is limited to headerBytesMax, which is announced.
//   - A request without :method, :scheme or :path, or with a te other than trailers, is malformed.
//   - Request trailers are accepted.
//   - A connection error gets a GOAWAY that names the broken rule.
//
// A unary call without exactly one valid message gets the response of etcd, whose grpc-go is older.
//
// Rule: RFC 9113, RFC 7541, gRPC over HTTP/2 (grpc/doc/PROTOCOL-HTTP2.md); package server/conn/transport.
package h2
