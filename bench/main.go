package main

import (
	"context"
	"errors"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"

	"sluice/bench/internal/app"
	"sluice/bench/internal/host"
	"sluice/bench/process"
	"sluice/bench/workload"
)

func main() {
	code := run(os.Args[1:], os.Stdout, os.Stderr)
	process.CleanUp()
	os.Exit(code)
}

func run(args []string, stdout, stderr io.Writer) int {
	h := host.Host{
		Bench: "bench", Local: "bench local", Stdout: stdout, Stderr: stderr, Program: sluice, Profile: profileMember,
	}
	return app.Run("bench", h, app.Bench(withSource), args)
}

// withSource runs the commands that build etcd. The sluice program does not contain them.
func withSource(ctx context.Context, h host.Host, args []string) error {
	// Without the source, the commands still work if they need to build nothing.
	ready := func(needsEtcd bool) bool {
		if canBuild() {
			return true
		}
		if _, err := sluice(); err != nil || !needsEtcd {
			return err == nil
		}
		_, err := process.Oracle()
		return err == nil
	}
	if args[0] == "check" {
		o, err := parseCheck(args[1:])
		if err != nil {
			return err
		}
		if !ready(true) {
			return app.NeedsSource(ctx, h, args)
		}
		return runCheck(ctx, o)
	}
	flags := args[1:]
	if args[0] == "interference" {
		flags = slices.Concat(flags, []string{"-only", workload.LongWork})
	}
	o, err := parseCompare(flags)
	if err != nil {
		return err
	}
	if !ready(!o.alone) || o.floor && !canBuild() {
		return app.NeedsSource(ctx, h, args)
	}
	return runCompare(ctx, o)
}

// canBuild reports whether Go and the source that this program was built from are present.
func canBuild() bool {
	_, noGo := exec.LookPath("go")
	_, noSource := os.Stat(filepath.Join(process.Root(), "server", "main.go"))
	return noGo == nil && noSource == nil
}

// sluice returns the program to measure: SLUICE_PROGRAM, a build of the source, or else an installed one.
func sluice() (string, error) {
	if os.Getenv("SLUICE_PROGRAM") != "" || canBuild() {
		return process.Sluice()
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

func profileMember(ctx context.Context, d *process.Daemon, file string) (end func() error) {
	var p workload.Profiler
	stop := p.Begin(ctx, d)
	return func() error {
		if err := stop(); err != nil {
			return err
		}
		return p.WriteFile(file)
	}
}
