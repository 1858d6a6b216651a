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
	"sluice/bench/compare/rows"
	"sluice/bench/diagnoses"
	"sluice/bench/programs"
)

// commands is the source of the dispatch, the help pages and the error about an unknown command.
func commands() []host.Command {
	all := []host.Command{{Name: "diagnoses", Summary: "score the diagnoses on hidden faults", Run: diagnoses.Command}}
	for _, s := range rows.Suites() {
		all = append(all, host.Command{Name: s.Name, Summary: s.Summary, Run: s.Run})
	}
	return all
}

// Main runs a command line, and returns the exit status.
func Main(args []string) int {
	defer programs.CleanUp()
	h := host.Host{
		Bench: "bench", Local: "bench local", Stdout: os.Stdout, Stderr: os.Stderr, Program: sluice, Commands: commands(),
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
