// Package clients runs third-party programs against three members, as their users do. Its tests belong to the long
// form, and need Debian with the programs that .ci/tools installs:
//
//	bash .ci/tools
//	go test -tags long ./tests/clients
//
// GRPC_TRACE and GRPC_VERBOSITY reach the clients, and a failed test prints the end of their logs.
//
// # Clients in every state
//
// TestClientsWorkInEveryState covers each pair of these values that a client supports. Its subtests are named
// STATE/CLIENT/PATH.
//
//	States    fresh, restored (twice), reverted, memory-limit, password (while the leader dies),
//	          regranted (a permission is revoked and granted again under the client's watch), beside-etcd
//	Clients   lua, etcd3gw, websocket, patroni, c-core, java, node, vault, coredns
//	Paths     direct, grpc-proxy, haproxy-tcp, haproxy-http
//
// The client lua is an imitation of lua-resty-etcd, which runs in nginx. The others are real. Each receives a response
// of 3 MB. The libraries run a worker. Patroni swaps its configuration by revision, watches it, and holds its lock.
// Vault stores secrets, holds its lock and hands it to a second server. CoreDNS only reads.
//
// # Other tests
//
// In TestThirdPartyClientsWorkThroughFaults, gRPC's libraries and Patroni share one cluster and one sequence of faults:
// a rolling restart, a killed leader, and a member that cannot serve because its peers reject its certificate.
// TestJSONClientsWorkBehindNginx runs the JSON clients through a reverse proxy that changes the Host header.
// TestClientsResumeAfterARollingRestart runs every client that resumes watches, on every path. The remaining tests use
// etcd's Go client, or check how HAProxy treats a member.
//
// # Comparing with etcd
//
// Set SLUICE_PROGRAM to etcd's path, and skip the states that it lacks:
//
//	go test -tags long ./tests/clients -skip 'EveryState/(restored|reverted|memory-limit)'
//
// etcd 3.7.4 fails these tests:
//
//   - TestLeadersDeathEndsNoWatchOfAClientWithAPassword, because an election fails its logins.
//   - etcd3gw. etcd sends the newline after a large response as a chunk of its own, which Debian 12's release of the
//     library cannot parse. Later ones skip it.
//   - c-core and java behind etcd's gRPC proxy, which cancels a lease renewal once the client has finished sending.
//
// # Workers
//
// A worker is a program in testdata. Its variables are WORKER (its name), ENDPOINTS, VIA (the path, unless it is
// direct), POLICY (for gRPC's balancer) and PASSWORD (of the user app, or empty). It lists the prefix /NAME/, and
// watches it from the next revision with previous values. It holds a lease on /held/NAME, and the lock /locks/NAME if
// its library has locks. Five times a second, it reads /NAME/key and swaps it by revision. It watches again after a
// refusal, and otherwise repeats no call beyond what its library does. It prints one line for each result, which the
// test checks:
//
//	listed BYTES       the values under the prefix had this size
//	got REVISION       the key was last modified at this revision, or is absent if that is 0
//	put REVISION       a swap succeeded
//	refused REVISION   a swap failed its comparison with this revision
//	event VERSION      the watch delivered this version of the key
//	deleted BYTES      the watch delivered a deletion, with a previous value of this size
//	renewed TTL        the lease was renewed
//	failed TEXT        a call or the watch failed
package clients
