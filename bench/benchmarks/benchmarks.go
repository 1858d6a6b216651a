// Package benchmarks is the program that "go run ./bench" runs. It has the commands of "sluice bench", and adds those
// that need a checkout, because they build etcd.
package benchmarks

import (
	"context"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"sluice/bench/command"
	"sluice/bench/command/host"
	"sluice/bench/compare"
	"sluice/bench/compare/faults"
	"sluice/bench/compare/shapes"
	"sluice/bench/compare/store/scale"
	"sluice/bench/compare/workloads"
	"sluice/bench/diagnoses"
	"sluice/bench/programs"
)

var commands = []host.Command{
	{Name: "compare", Summary: "compare Sluice with etcd", Run: runCompare},
	{Name: "interference", Summary: "measure short requests during long operations", Run: workloads.Interference},
	{Name: "diagnoses", Summary: "score the diagnoses on hidden faults", Run: diagnoses.Command},
	{Name: "shapes", Summary: "look for unusual loads that cost more than on etcd", Run: shapes.Run},
	{Name: "scale", Summary: "measure a store of millions of keys", Run: scale.Run},
}

// Main runs a command line, and returns the exit status.
func Main(args []string) int {
	defer programs.CleanUp()
	h := host.Host{
		Bench: "bench", Local: "bench local", Stdout: os.Stdout, Stderr: os.Stderr,
		Program: sluice, Etcd: programs.Etcd, Commands: commands,
	}
	return command.Run("bench", h, command.Dispatch, args)
}

func runCompare(ctx context.Context, h host.Host, args []string) error {
	if len(args) > 0 && args[0] == "faults" {
		return faults.Run(ctx, h, args[1:])
	}
	if len(args) > 0 && !strings.HasPrefix(args[0], "-") {
		return compare.Compare(ctx, h, args)
	}
	return workloads.Run(ctx, h, args)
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
