// Package outside runs the tests of etcd 3.7.4 and of Kubernetes 1.37's storage layer, unchanged, against Sluice.
//
//	.ci/run outside                      # everything
//	.ci/run outside kubernetes robust    # two suites
//	.ci/run outside e2e/TestCtlV3Watch   # one test
//	.ci/run outside 'Watch|Lease'        # a regular expression, in all suites
//	.ci/run outside -list mixed          # print the names only
//	.ci/run outside -jobs 2 common       # two tests at a time instead of four
//
// SLUICE_PROGRAM is the absolute path of another server to test, such as a release. To check a failure against etcd:
//
//	SLUICE_PROGRAM=~/.cache/sluice-oracle/3.7.4/etcd .ci/run outside e2e/TestCtlV3Watch
//
// # Suites
//
//   - e2e: etcd's end-to-end tests, with etcd's own etcdctl and etcdutl, and etcd 3.6 for upgrades and downgrades.
//   - proxy: the same tests, with every client behind the server's grpc-proxy.
//   - common: etcd's tests of the API, on one member and on three with TLS.
//   - mixed: the cases of those tests in which one or two members run etcd 3.6.
//   - robust: etcd's robustness scenarios, with each fault that needs no failpoint.
//   - kubernetes: the packages cacher, etcd3, factory and registry of k8s.io/apiserver.
//
// The modules in the subdirectories pin the versions. The first run compiles them, which takes several minutes. After
// that, a complete run takes about 35 minutes on two cores.
//
// # Results
//
// testdata/failures.txt lists each test that fails, with its reason and its place in docs/differences.md.
// testdata/skips.txt lists the tests that skip cases on etcd too. Any other failure or skip fails the run, and so does
// a listed test that passes (as on etcd), or a name that selects nothing. A test that is listed as mostly hanging must
// hang in one of six runs.
//
// The logs of unexpected results are kept in CI_LOGS, or else in a new temporary directory, which the run prints. A
// failed robustness scenario also leaves its history and data directories there.
//
// etcd's linearizability check can time out, or use all memory and be killed, if a dozen or more writes have an unknown
// outcome. The scenario then fails without a verdict. Restarting members can leave that many. So can a disk stall of
// 0.7 s, which leaves more with Sluice than with etcd: after a timeout, the test's clients write again once a read
// succeeds, and Sluice serves reads during the stall. Before you run the scenario again, check its saved history
// against the order of the writes in the WAL:
//
//	go run -C tests/outside/etcd ./history /ABSOLUTE/DIRECTORY/OF/THE/LOGS
//
// # Isolation
//
// The tests use fixed ports, so each one gets its own network and process namespaces, and a timeout. This needs Linux,
// unshare, ip, and either root or unprivileged user namespaces.
//
// Some tests assert a latency or a request rate. They run last, with fewer tests beside them or none. No failed test is
// repeated.
package outside
