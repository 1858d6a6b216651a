// Package version has the versions that decide whether members and stored data are compatible.
package version

// EtcdMajor and EtcdMinor name the minor release of etcd that Sluice implements. They are the newest cluster and
// storage version that a member accepts. tests/upstream fails when etcd's modules have moved beyond them.
const EtcdMajor, EtcdMinor = 3, 7

// Apply identifies the effect of log entries on the store, and must change whenever an entry's effect does. Members
// with different versions cannot outvote each other, and an archive is replayed only with the version that wrote it.
const Apply = 1
