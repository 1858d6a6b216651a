// Package findings merges the members' conditions with those that only a view of the cluster shows. The /pipeline page,
// sluice status and the advice all show its results. It does no I/O and reads no clock.
//
// "OK" needs evidence: a job that has never succeeded is as old as its process, and a member without current figures is
// a finding. The table in tests/browser/faults_test.go ties each lasting fault to a finding and an alert.
//
// The limits of what it knows:
//
//   - It has one member's view. With voters that announce nothing, such as etcd, the failures tolerated are an upper
//     bound. Standbys do not count, because a replacement takes time.
//   - The times of scrubs and backups come from each member's own clock, and a restart resets that of the scrub.
//   - Settings are compared only among the members that report their checksums.
//   - The time until a database is full extrapolates the last minute, ten minutes or hour: the shortest in which the
//     file grew steadily. There is none in the first minute after a start or a defragmentation.
//   - The commands in a finding lack TLS flags and credentials, which etcdctl's variables can supply.
package findings
