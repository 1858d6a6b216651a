// Package clients runs third-party clients against three members: gRPC's C core through Python, grpc-java, etcd3 for
// Node.js, and Patroni with PostgreSQL. They share one cluster and one sequence of faults: a rolling restart, a killed
// leader, and a member that cannot serve because its peers reject its certificate.
//
// The test belongs to the long form, and needs Debian with the programs that .ci/tools installs:
//
//	bash .ci/tools
//	SLUICE_LONG_TESTS=1 go test ./tests/clients
//
// To run it against etcd, set SLUICE_PROGRAM to etcd's path. GRPC_TRACE and GRPC_VERBOSITY reach the clients, and a
// failed test prints the end of their logs.
//
// # Workers
//
// Each program in testdata is a worker. Its arguments are a key, the endpoints and a balancing policy. It watches the
// key, holds a lease on held/KEY, and puts and gets the key five times a second until its standard input closes. It
// repeats no call beyond what its library does, and prints one line for each result, which the test checks:
//
//	put REVISION     a put succeeded
//	got REVISION     a get returned the key, last modified at this revision
//	event VERSION    the watch delivered this version of the key
//	renewed TTL      the lease was renewed
//	failed TEXT      a call or the watch failed
package clients
