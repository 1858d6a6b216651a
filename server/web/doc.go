// Package web serves a member's HTTP endpoints: health, version, metrics, debugging, the JSON gateway, and the routes
// to package statuspage.
//
//   - Owns: only its routes.
//   - Receives: HTTP requests from the listeners of server/rpc and of the metrics URLs.
//   - Emits: barriers and reads to the member; the gateway's gRPC calls, over an in-memory listener.
//   - Invariants: probes need no credentials and wait at most for the request timeout. Each response of a gateway
//     stream is flushed separately. A client gets a response however malformed its request body is.
//   - When full: a request waits like any client's; the gateway has no queue of its own.
//   - Restart: holds nothing.
//
// Rule: contract/operations.md 3; contract/client-api.md 13.
package web
