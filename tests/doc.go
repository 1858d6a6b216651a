// Package tests holds the suites that need whole members, one in each directory. Their package comments describe them.
//
// Variables select other builds of the programs that they run: see bench/programs, and need, jaeger and s3 in testkit.
//
// # Build tags
//
// A test file has one of three forms, here and in all other packages:
//
//   - Without a tag, its tests need only Go, and each takes under about a second.
//   - With "//go:build integration || long", they are slower, or need a built program, a tool, the git history or root.
//     .ci/run runs them before every change.
//   - With "//go:build long", only .ci/run full runs them.
//
// If a file's tests differ in their form, the smaller parts are beside it, as NAME_unit_test.go, NAME_integration_test.go
// or NAME_long_test.go. common_test.go and its variants have the helpers that a lower form needs too.
// Package longtest chooses a test's rounds and cases by the tags.
//
// t.Skip is forbidden. need.SkipMissing skips for a missing tool or permission, but fails in CI.
//
// # Optional tests
//
// Each runs only with its flag, and most also need -tags integration. Run it after changing what it checks:
//
//   - tests/conformance -kube: objects, watches and kills under kube-apiserver 1.37, which takes minutes to build, or
//     SLUICE_KUBE_APISERVER. -kube-compression needs 1.38.
//   - deploy -deb: the Debian package, as root.
//   - deploy -pictures DIR: the README's screenshots; .ci/pictures runs it.
//   - tests/guest -guest: the release under systemd and Docker, power cuts and arm64.
//   - tests/guest -kubelet: kubeadm's pod and the chart.
//   - tests/soak -soak 2h: lost writes and leaks under faults.
//   - tests/deterministic -mutants: that the simulator finds removed safeguards; full checks one.
//   - tests/simulation -mutants: that ordinary seeds find the faults that releases have had.
//   - tests/overhead -check-perf s: etcdctl check perf, on a quiet machine.
//   - tests/observe -noise 10: the cost of a blocked log or collector.
//   - tests/browser -slow-disk 200ms: that the page names a slow disk.
//
// # Soak tests
//
// Flags extend a test beyond its long form:
//
//	go test -tags long ./tests/conformance -run Differential -ops 100000 -seed 0 -timeout 2h
//	go test -tags long ./tests/conformance -run MixedClusterAppliesEntriesAlike -mixed-requests 200000 -mixed-batch 25 -timeout 2h
//	go test -tags long ./tests/conformance -run Kill -rounds 50 -seed 0
//	go test -tags long ./tests/conformance -tiny   # every mailbox at size 1
//	go test -tags long ./tests/conformance -proxy  # watches and leases through grpc-proxy
//	go test -tags long ./tests/conformance -run Flood -v -flood 5m -flood-clients 1000 -flood-leases 10000 -timeout 1h
//	go test -tags long ./tests/operations -run NoSurvivorJoins -loss-seed 1 -loss-seeds 100 -parallel 4 -timeout 1h
//	go test -tags long ./tests/operations -run RevisionNamesOneState -recovery-seed 1 -recovery-seeds 100 -parallel 4 -timeout 1h
//	go test ./tests/simulation -run 'Seeds$' -v -timeout 0 -for 12h
//	go test -tags long ./tests/simulation/scenarios -run LoopKeeps -renewed-leases 10000 -elections 20 -timeout 1h
//	go test -tags long ./tests/chaos -run TestFaults -rounds 50 -count 4 -seed 0 -timeout 2h  # longer runs outgrow the checker
//	go test -tags long ./tests/chaos -run PausesAndDelays -rounds 30 -seed 0 -timeout 1h      # beside etcd 3.6 and 3.7
//	go test -tags long ./tests/chaos -run LeasesEndOnTime -lease-rounds 200 -seed 0 -timeout 1h
//	go test -tags long ./tests/soak -v -soak 2h -timeout 3h -artifacts -outputdir /tmp        # the production checklist
//	go test -C tests/browser -tags long ./... -slow-disk 200ms                         # -pictures DIR keeps screenshots
//	go test -C tests/browser -tags long -run Truth -all-faults -timeout 30m            # each fault in status, page and alerts
//	go test -tags long ./tests/kubeadm -run RevertsLeave -combinations 20 -timeout 30m  # undo under a real API server
//	go test -tags long ./server/cli/undo/kubernetes -seeds 1000                # the same against a model
//	go test -tags long ./runtime/workers/autocompact -seeds 1000 -timeout 1h  # quota mode on real bbolt files
//	go test -tags long ./runtime/member -run OnFewConnections -forwarded-leases 10000
//	go test -tags long ./tests/observe -run TestJaeger -puts 100000
//	go test -tags long ./tests/damage -v -full -timeout 2h  # prints how much damage is refused or goes undetected
//	go test -tags long ./tests/operations -run "RandomHistoriesMatch|AreNoDamage" -sum-rounds 500 -sum-seed 0 -timeout 1h
//	go test ./stages/wire -run '^$' -fuzz '^FuzzRequest$' -fuzztime 3m  # git grep '^func Fuzz' lists the fuzzers
//
// # Tests that never fail by chance
//
//   - Wait with tests/testkit/wait, whose one limit only a hang reaches. Never assert speed by the wall clock. The
//     outage comparison and the tests of slow-request verdicts depend on real time, so they repeat a disturbed run.
//   - A member's log is asynchronous. Use testkit.AwaitLog for a line, and testkit.WholeLog for its absence. The flag
//     -slow-log finds tests that read too early.
//   - On busy cores, a member rightly reports slow stages. A test that expects a quiet status uses testkit.OnlyBusy.
//   - Virtual time fixes neither the order of goroutines nor Raft's random timeouts. Assert terms and bounds that depend
//     on them on a seeded core or in the simulator.
//   - Run each new test with ".ci/run stress -run NAME PACKAGE", which uses 1, 2 and 16 processors.
package tests
