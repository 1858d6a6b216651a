// Package soak runs three members with the checklist of docs/production.md for hours, on Linux:
//
//	source .ci/tools
//	go test -tags long ./tests/soak -v -soak 2h -timeout 3h -artifacts -outputdir /tmp
//
// The run is divided into windows, each with one fault. In each, tests/testkit/traffic checks linearizability, watches and
// leases. Between them, every member must have the same hash and a ledger of long-lived keys. One watch spans the whole
// run. At the end, a member that is restored from the archive must have the cluster's keys.
//
// The first member, the survivor, is never restarted. Its memory, descriptors, goroutines and metric series must be
// flat after the first quarter of the run. A run of a few minutes ends before they have settled. So that the quarters
// are comparable, the survivor leads in two windows of three.
//
// Compactions, backups and scrub passes are more frequent than in production. The links cannot tell who dials under
// TLS, so a partition blocks one peer port or all three.
//
// -artifacts keeps the logs, the data, and the survivor's metrics and profiles after each window.
package soak
