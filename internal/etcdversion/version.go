// Package etcdversion names the minor release of etcd that Sluice implements. tests/upstream fails when etcd's
// modules have moved beyond that.
package etcdversion

// Major and Minor are the newest cluster and storage version that a member accepts.
const Major, Minor = 3, 7
