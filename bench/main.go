package main

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"

	"sluice/bench/internal/app"
	"sluice/bench/internal/host"
	"sluice/bench/process"
)

func main() {
	h := host.Host{Bench: "bench", Local: "bench local", Stdout: os.Stdout, Stderr: os.Stderr, Program: sluice}
	code := app.Run("bench", h, app.Bench, os.Args[1:])
	process.CleanUp()
	os.Exit(code)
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
