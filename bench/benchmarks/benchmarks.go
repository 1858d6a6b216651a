// Package benchmarks is the program that "go run ./bench" runs. It has the commands of "sluice bench", and adds those
// that need a checkout, because they build etcd.
package benchmarks

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"

	"sluice/bench/command"
	"sluice/bench/command/host"
	"sluice/bench/compare/controlplane"
	"sluice/bench/compare/distance"
	"sluice/bench/compare/faults"
	"sluice/bench/compare/fleet"
	"sluice/bench/compare/idle"
	"sluice/bench/compare/latency"
	"sluice/bench/compare/lifecycle"
	"sluice/bench/compare/shapes"
	"sluice/bench/compare/stalls"
	"sluice/bench/compare/store"
	"sluice/bench/compare/tracing"
	"sluice/bench/compare/workloads"
	"sluice/bench/diagnoses"
	"sluice/bench/mailboxes"
	"sluice/bench/programs"
)

// commands is the source of the dispatch, the help pages and the error about an unknown command.
var commands = []host.Command{
	{Name: "compare", Summary: "compare Sluice with etcd on every workload", Run: workloads.Run},
	{Name: "compare controlplane", Summary: "check the apiserver workload against Kubernetes", Run: controlplane.Run},
	{Name: "compare distance", Summary: "measure calls through members that are far apart", Run: distance.Run},
	{Name: "compare faults", Summary: "measure what each fault costs", Run: faults.Run},
	{Name: "compare fleet", Summary: "run the load of a Kubernetes cluster", Run: fleet.Run},
	{Name: "compare idle", Summary: "measure idle members", Run: idle.Run},
	{Name: "compare latency", Summary: "measure put latency at fixed rates", Run: latency.Run},
	{Name: "compare lifecycle", Summary: "found a cluster, and restart and replace a member", Run: lifecycle.Run},
	{Name: "compare lists", Summary: "measure consistent lists through kube-apiserver", Run: controlplane.Lists},
	{Name: "compare replay", Summary: "check record and replay against Kubernetes", Run: controlplane.Replay},
	{Name: "compare shapes", Summary: "look for unusual loads that cost more than on etcd", Run: shapes.Run},
	{Name: "compare stalls", Summary: "measure latency on volumes that stall", Run: stalls.Run},
	{Name: "compare store", Summary: "restart and compact a store of millions of keys", Run: store.Run},
	{Name: "compare tracing", Summary: "measure the cost of tracing every request", Run: tracing.Run},
	{Name: "diagnoses", Summary: "score the diagnoses on hidden faults", Run: diagnoses.Command},
	{Name: "mailboxes", Summary: "measure what each mailbox size trades", Run: mailboxes.Run},
}

// Main runs a command line, and returns the exit status.
func Main(args []string) int {
	defer programs.CleanUp()
	h := host.Host{
		Bench: "bench", Local: "bench local", Stdout: os.Stdout, Stderr: os.Stderr, Program: sluice, Commands: commands,
	}
	return command.Run("bench", h, command.Dispatch, args)
}

// sluice returns the program to measure: SLUICE_PROGRAM, a build of the source, or else an installed one.
func sluice() (string, error) {
	if program, err := programs.Sluice(); !errors.Is(err, programs.ErrNoSource) {
		return program, err
	}
	if self, err := os.Executable(); err == nil {
		if beside, err := exec.LookPath(filepath.Join(filepath.Dir(self), "sluice")); err == nil {
			return beside, nil
		}
	}
	if installed, err := exec.LookPath("sluice"); err == nil {
		return installed, nil
	}
	return "", errors.New("cannot build Sluice without its source and Go, and found no sluice program on the path\n" +
		"Install sluice, which includes 'sluice bench' and 'sluice local', or set SLUICE_PROGRAM")
}
