// Command bench is "sluice bench" for a checkout: it builds the members from the source beside it.
//
//	go run ./bench                  # throughput, latency, time per stage and tuning advice
//	go run ./bench sweep            # several values of a setting
//	go run ./bench compare --quick  # Sluice against etcd
//	go run ./bench local            # three members on this machine
//
// docs/benchmarks.md describes the commands, the workloads and the method.
package main
