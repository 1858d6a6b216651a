// Package deterministic simulates clusters on one goroutine, so that a seed always replays the same run.
//
// Each member is a runtime.Stepped: the shipped boot code and the replicate, persist and apply stages, with the real
// WAL on the fault disk and a real bbolt file. The seed chooses the cluster's size and limits, a mix of faults, the
// order of all steps, and raft's election timeouts. Safety is checked after every step, and progress after healing.
//
// docs/development.md lists the faults, the checks and the limits of the model.
package deterministic
