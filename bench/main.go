package main

import (
	"context"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"sluice/bench/internal/app"
	"sluice/bench/internal/host"
	"sluice/bench/internal/large"
	"sluice/bench/process"
)

func main() {
	h := host.Host{Bench: "bench", Local: "bench local", Stdout: os.Stdout, Stderr: os.Stderr, Program: sluice}
	code := app.Run("bench", h, bench, os.Args[1:])
	process.CleanUp()
	os.Exit(code)
}

// bench adds the comparisons that the sluice program leaves out.
func bench(ctx context.Context, h host.Host, args []string) error {
	if len(args) > 1 && args[0] == "compare" && !strings.HasPrefix(args[1], "-") {
		return large.Compare(ctx, h, args[1:])
	}
	return app.Bench(ctx, h, args)
}

// sluice returns the program to measure: SLUICE_PROGRAM, a build of the source, or else an installed one.
func sluice() (string, error) {
	if program, err := process.Sluice(); !errors.Is(err, process.ErrNoSource) {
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
