// Package h2 is a gRPC server over HTTP/2 of our own: what grpc-go's server does, for a fraction of its work.
//
// Owns:       the frames, header compression, flow control and calls of each connection; the goroutines of
//
//	unary handlers.
//
// Receives:   connections, whose handshake is over; their requests.
// Emits:      calls of the registered services' handlers, by grpc's own types; answers to clients.
// Invariants: the frames of a connection are written in the order in which they were made, by one goroutine
//
//	at a time. A buffer that a codec or a pool has handed over is freed exactly once. The goroutine
//	that reads never waits for a write, but where a client sends faster than it reads. A call that
//	waits for its client's window holds up no other.
//
// When full:  a client's requests wait in its window until the handler takes them; a handler's messages wait
//
//	in the call's own queue, and SendMsg with them, until the client's window takes them and less
//	than outBytesMax of the connection's output waits in front. Calls
//	above the limit are refused. A connection is not read while more than outBytesMax of small
//	frames, or more than orphansMax calls that it has given up, are not done with. A RequestBudget
//	makes large requests and writes wait.
//
// Restart:    holds nothing durable.
//
// Where a connection has a handler for them, requests that are none of gRPC are served as net/http serves them: see
// web.go.
//
// server.go has the connections' common state, conn.go a connection's life, read.go and the files named after
// frames what comes in, write.go what goes out, stream.go a call's state, context.go the context of a handler,
// unary.go and streaming.go how handlers are run, stop.go the orderly stop. All state of a connection that others
// than its reader touch stands under one mutex; nothing is done under it that waits.
//
// A connection survives whatever it survives on grpc-go's server, also where RFC 9113 calls for an error, except for
// floods of empty frames, settings or header fragments.
//
// Answers differ from grpc-go's in these points, where RFC 9113 or the protection of the server asks for it: a
// header list may have headerBytesMax, which is announced; a request without :method, :scheme or :path, or
// with a te other than trailers, is malformed; request trailers are accepted; what breaks the rules of a connection
// gets a GOAWAY that names the rule. A unary call without exactly one valid message gets the response of etcd, whose
// grpc-go is older.
//
// Rule: RFC 9113, RFC 7541, gRPC over HTTP/2 (grpc/doc/PROTOCOL-HTTP2.md); package server/internal/transport.
package h2
