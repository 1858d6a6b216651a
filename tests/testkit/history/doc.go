// Package history judges what clients saw of a cluster against what etcd promises.
//
// A run records every operation of every client with the times of its call and return, and every response of
// every watch. At its end it reads the changes of the store, revision by revision, from a member that has
// seen all. Linearizable, Durable and Watched then hold the one against the other: no acknowledged write is
// lost, every answer fits one order of all operations that respects real time (porcupine finds it), and every
// watch got each change once, in order, none torn, none missing.
//
// The checkers are for simulations and for real processes alike; times are whatever one clock gives.
//
// Rule: etcd's API guarantees; contract/client-api.md.
package history
