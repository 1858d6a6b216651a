// Package chaos holds the tests of whole clusters of real processes: Sluice alone, etcd alone (which proves
// the tests themselves), and both in one cluster, under traffic, while members are killed, frozen, cut off,
// wiped or replaced, lose their unsynced writes in a disk stall, or their messages are delayed in one direction. What
// clients saw is judged by tests/testkit/history.
//
// tests/simulation combines such faults more widely, but has no etcd, older release, signal or kernel socket. .ci/run
// therefore runs few rounds here, and .ci/run full the rest.
//
// They run only with the build tag integration or long. Flags extend them, for instance
//
//	go test -tags long ./tests/chaos -run TestFaults -rounds 50 -count 4 -seed 0 -timeout 2h
//	go test -tags long ./tests/chaos -run TestFaults -programs etcd,etcd,etcd
//	go test -tags long ./tests/chaos -run 'PausesAndDelays|ThroughRollbacks' -rounds 30 -seed 0 -timeout 1h
//	go test -tags long ./tests/chaos -run LeasesEndOnTime -lease-rounds 200 -seed 0 -timeout 1h
//	go test -tags long ./tests/chaos -run LockHasOneHolder -v -acquisitions 100000 -seed 0 -timeout 1h
//	go test -tags long ./tests/chaos -run RevokedMeansRevoked -v -revocation-rounds 80 -seed 0 -timeout 1h
package chaos
