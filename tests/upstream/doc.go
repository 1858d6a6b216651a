// Package upstream fails when etcd's modules define something that Sluice has not been checked against.
//
// # Following an etcd release
//
//  1. Read its changelog, and compare its server module with the previous one. Port the fixes that apply, and note them
//     in docs/contract. Give each advisory in docs/security.md a test.
//  2. Run go get for its modules and the dependencies that it raised. Run go mod tidy, also in tests/browser.
//  3. Run these tests. They fail for a new field, enum value, method or minor version, and name the code to change.
//  4. Add new flags as settings, and gates in server/config/flagdoc.
//  5. To report the new version, raise config.Version, bench/oracle and oracleVersion together, because releases ship
//     the oracle's etcdctl. Search the repository for the old number, and run .ci/run full.
package upstream
