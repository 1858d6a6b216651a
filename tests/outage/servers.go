package main

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"

	"sluice/bench/launch/machine"
	"sluice/bench/programs"
	"sluice/tests/outage/internal/compare"
	"sluice/tests/outage/internal/schedule"
	"sluice/tests/outage/internal/trial"
	"sluice/tests/outage/internal/verdict"
)

// newComparison finds or builds both programs. dir is for temporary files.
func newComparison(ctx context.Context, o options, host machine.Host, dir string) (c compare.Comparison, err error) {
	c = compare.Comparison{Parallel: o.parallel, Logs: cmp.Or(o.logs, filepath.Join(dir, "logs"))}
	if c.Store, err = compare.OpenStore(o.results); err != nil {
		return c, err
	}
	if o.program, err = o.sluiceProgram(ctx, dir); err != nil {
		return c, err
	}
	tools, err := programs.Oracle()
	if err != nil {
		return c, err
	}
	var sluiceErr, etcdErr error
	c.Sluice, sluiceErr = newServer("sluice", trial.Server{Program: o.program, Sluice: true}, host, dir)
	c.Etcd, etcdErr = newServer("etcd", trial.Server{Program: tools.Etcd}, host, dir)
	if o.soak { // a lost lease is a finding whatever etcd does
		c.Etcd.Run = func(context.Context, schedule.Scenario, string, bool) (verdict.Outcome, error) {
			return verdict.Outcome{}, nil
		}
	}
	return c, errors.Join(sluiceErr, etcdErr)
}

// sluiceProgram returns -program, or builds this tree into dir.
func (o options) sluiceProgram(ctx context.Context, dir string) (string, error) {
	if o.program != "" {
		return o.program, nil
	}
	program := filepath.Join(dir, "sluice")
	// Without version control data, a commit that does not change the program keeps its saved results.
	build := exec.CommandContext(ctx, "go", "build", "-buildvcs=false", "-tags=grpcnotrace", "-o", program,
		"sluice/server")
	if out, err := build.CombinedOutput(); err != nil {
		return "", fmt.Errorf("build Sluice: %w\n%s", err, out)
	}
	return program, nil
}

func newServer(name string, server trial.Server, host machine.Host, dir string) (compare.Server, error) {
	path, err := exec.LookPath(server.Program)
	if err != nil {
		return compare.Server{}, err
	}
	program, err := os.ReadFile(path)
	return compare.Server{
		Name: name, Digest: fmt.Sprintf("%.8x", sha256.Sum256(program)),
		Run: func(ctx context.Context, s schedule.Scenario, logs string, rerun bool) (verdict.Outcome, error) {
			return trial.Run(ctx, trial.Config{
				Scenario: s, Server: server, Host: host, Dir: dir, Logs: logs, Extended: rerun,
			})
		},
	}, err
}
