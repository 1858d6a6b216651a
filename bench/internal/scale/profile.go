package scale

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"

	"sluice/bench/internal/probe"
	"sluice/bench/process"
)

// prepareProfiles creates the directory for the profiles, if there is to be one.
func prepareProfiles(dir string) error {
	if dir == "" {
		return nil
	}
	if _, err := exec.LookPath("perf"); err != nil {
		return fmt.Errorf("--profiles needs Linux's perf: %w", err)
	}
	return os.MkdirAll(dir, 0o750)
}

// measure observes a member during work, and saves a CPU profile if asked to. That takes perf, because a member serves
// no profiles while it starts, and a large store spends much of its time in the kernel.
func (t *trial) measure(
	ctx context.Context, step string, d *process.Daemon, work func(context.Context) error,
) (probe.Usage, error) {
	if t.profiles == "" {
		return probe.Measure(ctx, d, work)
	}
	path := filepath.Join(t.profiles, fmt.Sprintf("%s-%s-%s.perf", t.server.Name, step, d.Name))
	// perf records until cat's input is closed, so it cannot outlive this process.
	perf := exec.Command("perf", "record", "-o", path, "-p", fmt.Sprint(d.PID()),
		"-e", "cpu-clock", "-F", "99", "-g", "--no-bpf-event", "--", "cat")
	var output bytes.Buffer
	perf.Stderr = &output
	input, err := perf.StdinPipe()
	if err == nil {
		err = perf.Start()
	}
	if err != nil {
		return probe.Usage{}, fmt.Errorf("start perf: %w", err)
	}
	u, err := probe.Measure(ctx, d, work)
	if perfErr := errors.Join(input.Close(), perf.Wait()); perfErr != nil && err == nil { // the figures are still of use
		t.out.Linef("Could not save %s: %v: %s", path, perfErr, bytes.TrimSpace(output.Bytes()))
	}
	return u, err
}
