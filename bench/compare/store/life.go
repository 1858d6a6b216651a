package store

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"sluice/bench/command/flags"
	"sluice/bench/compare"
	"sluice/bench/compare/store/life"
	"sluice/bench/programs"
	"sluice/bench/report/saved"
)

const lifeKeys = 3_000_000

// lifeOptions are the flags of compare store --life.
type lifeOptions struct {
	life.Config
	enabled, etcdAlone bool
	memoryMiB          int64
	skip               string
}

func (o *lifeOptions) add(f *flags.Set) {
	f.BoolVar(&o.enabled, "life", false, "take an aged store with Kubernetes' sizes through its whole life, under "+
		"load; --keys is then 3000000 by default, which gives 20 GB")
	f.Int64Var(&o.memoryMiB, "memory-mib", 0, "with --life, limit each member to this many `MiB`, in a new child of "+
		"--cgroup or of this process's cgroup")
	f.StringVar(&o.skip, "skip", "", "with --life, leave out these comma-separated `steps`: "+
		strings.Join(life.Skippable(), ", ")+". The last hash is always checked")
	f.BoolVar(&o.etcdAlone, "etcd-alone", false, "with --life, measure only etcd")
	f.StringVar(&o.Logs, "logs", "", "with --life, keep the members' logs in this `directory`")
	f.DurationVar(&o.StepTimeout, "step-timeout", 10*time.Minute, "with --life, give up a step or a hash after this "+
		"`duration`")
	f.DurationVar(&o.ScrubTime, "scrub-time", time.Minute, "with --life, observe the scrub for at most this `duration`")
}

// checkFlags rejects the flags that would have no effect.
func (o *lifeOptions) checkFlags(f *flags.Set) error {
	for _, name := range []string{"memory-mib", "skip", "etcd-alone", "logs", "step-timeout", "scrub-time"} {
		if f.Given(name) && !o.enabled {
			return fmt.Errorf("--%s requires --life", name)
		}
	}
	for _, name := range []string{"value-bytes", "revisions", "orderly", "pairs", "control"} {
		if f.Given(name) && o.enabled {
			return fmt.Errorf("--%s cannot be combined with --life", name)
		}
	}
	if o.etcdAlone && f.Given("alone") {
		return errors.New("--alone cannot be combined with --etcd-alone")
	}
	return nil
}

// runLife runs each server once. Unlike Each, it keeps the rows of a run that fails or is interrupted.
func runLife(ctx context.Context, c *compare.Comparison, o lifeOptions) error {
	o.MemoryBytes, o.Skipped = o.memoryMiB<<20, strings.FieldsFunc(o.skip, func(r rune) bool { return r == ',' })
	if err := o.Check(); err != nil {
		return flags.Invalid(err)
	}
	servers, err := c.Servers()
	if err == nil && (!c.Alone || !slices.Contains(o.Skipped, "etcd-opens")) {
		o.Etcd, err = programs.Oracle()
	}
	if err != nil {
		return err
	}
	if o.etcdAlone {
		servers = servers[1:]
	}
	limit := "no memory limit"
	if o.memoryMiB > 0 {
		limit = fmt.Sprint(o.memoryMiB, " MiB for each member")
	}
	c.Begin(fmt.Sprintf("%d keys, 500 writes and 500 reads a second, %s", o.Keys, limit))
	c.Out.Linef("%s", c.Results.Load)
	for i := 0; i < len(servers) && ctx.Err() == nil; i++ {
		c.Results.Runs = append(c.Results.Runs, compare.Run{Server: servers[i].Name, Flags: servers[i].Flags})
		var saveErr error
		runErr := o.Run(ctx, servers[i], c.Out, func(row life.Row) {
			c.Results.Runs[i].Figures = append(c.Results.Runs[i].Figures, lifeFigures(row)...)
			saveErr = saved.Write(c.JSON, &c.Results)
		})
		if runErr = errors.Join(runErr, saveErr); runErr != nil {
			err = errors.Join(err, fmt.Errorf("%s: %w", servers[i].Name, runErr))
		}
	}
	if runs := c.Results.Runs; len(runs) == 2 && len(shared(runs[0], runs[1]).Figures) > 0 {
		c.Out.Linef("\nThe steps that both servers completed\n")
		c.Out.Table(compare.Ratios([]compare.Run{shared(runs[0], runs[1]), shared(runs[1], runs[0])}))
	}
	return errors.Join(err, c.Out.Err())
}

// lifeFigures returns the figures of a step, or none if it failed.
func lifeFigures(r life.Row) []compare.Figure {
	if r.Err != nil {
		return nil
	}
	return []compare.Figure{
		{Name: r.Step + ", s", Value: r.Time.Seconds()},
		{Name: r.Step + ", CPU s", Value: r.CPU.Seconds()},
		{Name: r.Step + ", MB read", Value: float64(r.ReadBytes) / 1e6},
		{Name: r.Step + ", anonymous MiB", Value: float64(r.AnonymousBytesMax >> 20)},
		{Name: r.Step + ", file MB", Value: float64(r.FileBytes) / 1e6},
		{Name: r.Step + ", failed calls", Value: float64(r.FailedCalls)},
		{Name: r.Step + ", write p99 ms", Value: r.WriteP99.Seconds() * 1000},
	}
}

// shared returns r without the figures that other lacks.
func shared(r, other compare.Run) compare.Run {
	r.Figures = slices.DeleteFunc(slices.Clone(r.Figures), func(f compare.Figure) bool {
		return !slices.ContainsFunc(other.Figures, func(g compare.Figure) bool { return g.Name == f.Name })
	})
	return r
}
