// Package command provides the subcommands local and bench of the sluice program.
//
// They start members from the running executable, so only that program can call them. While they run they handle
// SIGINT, SIGTERM and SIGHUP, and they remove the ETCD_ and ETCDCTL_ variables from the environment.
package command

import (
	"io"
	"os"

	"sluice/bench/command/host"
	"sluice/bench/command/local"
)

// The commands' lines in the program's usage text.
const (
	LocalSummary = "Run a cluster of three members on this machine."
	BenchSummary = "Measure temporary members or a running cluster, or sweep the values of a setting."
)

// Local runs sluice local and returns its exit code.
func Local(args []string, stdout, stderr io.Writer) int {
	h := self(stdout, stderr)
	return Run(h.Local, h, local.Run, args)
}

// Bench runs sluice bench and returns its exit code.
func Bench(args []string, stdout, stderr io.Writer) int {
	h := self(stdout, stderr)
	return Run(h.Bench, h, Dispatch, args)
}

func self(stdout, stderr io.Writer) host.Host {
	return host.Host{
		Bench: host.SluiceBench, Local: "sluice local", Stdout: stdout, Stderr: stderr, Program: os.Executable,
	}
}
