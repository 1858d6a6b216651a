// Package load has no code. Its packages send requests to a cluster:
//
//   - loop decides when each call is sent, and how it is timed and counted. All the others use it.
//   - lean is a gRPC client that costs a tenth of etcd's.
//   - builtin has the workloads of sluice bench, over etcd's client.
//   - recording records a cluster's traffic, which builtin replays.
//   - fleet models a Kubernetes cluster.
package load
