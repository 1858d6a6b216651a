// Package metrics defines the Prometheus metrics of a member: etcd's families and Sluice's own.
//
// Each member has its own registry. Stages record through Observer, Counter, Gauge and Stage.
package metrics
