// Package rpc is the client edge of a member: the gRPC services, their codec, and the listeners that share
// a port between gRPC and HTTP.
//
// Owns:       client connections and streams; the read budget; the grpc_server_* counters.
// Receives:   requests of clients; results and encoded answers from the member.
// Emits:      proposals, read barriers, watch and lease calls to the member.
// Invariants: every request passes one pipeline of checks, in the order of client-api.md 2.1. A request's
//
//	bytes are valid until its handler returns, and freed exactly once. A view is held only while
//	it is read, never while the network is waited for; a large answer keeps the memory of its values
//	for loanTerm beyond that, see loan.
//
// When full:  proposals wait or are refused by the member; large reads wait in the read budget,
//
//	where clients take turns, and those waiting give up their place when their client does.
//
// Restart:    holds nothing durable.
//
// Connections that speak HTTP/2 are served by package h2, or by grpc-go where --transport says so; then those of
// clients that may speak HTTP/1.1 too, under TLS, are served by net/http, which hands gRPC to grpc-go, as does the
// gateway's local connection. All have the same services, with the same answers.
//
// Hot methods (KV, Watch, LeaseKeepAlive) have method handlers of their own, which decode straight into the
// types of stages/wire; all others go through the generated registration on the same server.
//
// Rule: design.md section 3 "Bytes" and "Transport", section 4 "Read budget"; contract/client-api.md.
package rpc
