// Package conformance holds the end-to-end tests of the daemon: it runs Sluice and, as the oracle, real
// etcd 3.7.4 as processes, and compares their answers, errors, revisions, events, hashes and files.
//
// They run only with the build tag integration or long. Flags extend them, for instance
//
//	go test -tags long ./tests/conformance -run Differential -ops 100000 -seed 7
//
// This runs the watch and lease tests through the gRPC proxy:
//
//	go test -tags long ./tests/conformance -proxy
//
// A real kube-apiserver with Sluice as its only store, built on the first run (minutes), is one of them:
//
//	go test -tags long ./tests/conformance -run KubeAPIServer -kube -v
package conformance
