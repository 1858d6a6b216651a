package diagnoses

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"

	"sluice/bench/command/flags"
	"sluice/bench/command/host"
	"sluice/bench/programs"
)

const usage = `Usage: %s diagnoses [flags]

Hides generated faults or a common incident in each cluster, and scores the advice, the status, the verdicts and the ` +
	`critical path. A trial takes about ten seconds. Needs Linux. See go doc ./bench/diagnoses.`

// Command is the diagnoses command.
func Command(ctx context.Context, h host.Host, args []string) error {
	cfg := Config{Out: h.Stdout}
	f := flags.New(h.Bench+" diagnoses", fmt.Sprintf(usage, h.Bench))
	f.IntVar(&cfg.Trials, "trials", 100, "`number` of trials")
	f.Uint64Var(&cfg.Seed, "seed", 1, "`seed` of the first trial")
	f.Uint64Var(&cfg.Step, "step", 1, fmt.Sprintf("`distance` between the seeds; %d repeats one situation", Cycle))
	f.StringVar(&cfg.Record, "record", "", "add the trials to this `file`, for the tests to replay")
	f.DurationVar(&cfg.Late, "late", 0, "also ask the incident history, after this `time` and a restart of every member")
	f.BoolVar(&cfg.Verbose, "v", false, "print every diagnosis")
	if err := f.Read(args, h.Stdout); err != nil {
		return err
	}
	if cfg.Trials < 1 {
		return flags.Invalid(errors.New("--trials must be at least 1"))
	}
	program, errSluice := h.Program()
	tools, errTools := programs.Oracle()
	program, errPath := filepath.Abs(program)
	if err := errors.Join(errSluice, errTools, errPath); err != nil {
		return err
	}
	cfg.Program, cfg.Etcd, cfg.Etcdctl = program, tools.Etcd, tools.Etcdctl
	return Run(ctx, cfg)
}
