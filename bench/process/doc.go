// Package process runs and observes the members of benchmarks, tests and sluice local. Every process listens on
// loopback only and is killed when its owner ends.
package process
