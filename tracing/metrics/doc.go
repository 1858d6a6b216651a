// Package metrics defines the Prometheus metrics of a member: etcd's families and Sluice's own.
//
// Each member has its own registry. Package tracing exposes the same metrics under its own type names.
package metrics
