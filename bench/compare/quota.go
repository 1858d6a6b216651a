package large

import (
	"context"
	"errors"
	"fmt"
	"time"

	"sluice/bench/command/flags"
	"sluice/bench/load/fleet"
	"sluice/bench/internal/probe"
)

const quotaUsage = `Usage: %s compare quota [flags]

Updates pods of 10 KB at a fixed rate under a quota, on Sluice and on etcd 3.7.4, and counts the refused writes. ` +
	`Three API servers watch the pods. Between periods, the history is compacted to the start of the period that ` +
	`ended, as Kubernetes does.`

const (
	podsMax, periodsMax = 3_000_000, 100
	updatesMax          = 100_000
)

// quotaLoad is Kubernetes' write benchmark.
type quotaLoad struct {
	pods, rate, periods int
	period              time.Duration
}

func (l quotaLoad) model() fleet.Model {
	rate := float64(l.rate)
	m := fleet.Model{Streams: []fleet.Stream{{Resource: fleet.Pods, Verb: fleet.Update, Rate: rate, BurstRate: rate}}}
	m.Objects[fleet.Pods] = l.pods
	return m
}

func (l quotaLoad) phases() []fleet.Phase {
	phases := []fleet.Phase{fleet.Steady(l.period)}
	for range l.periods - 1 {
		phases = append(phases, fleet.Compaction(), fleet.Steady(l.period))
	}
	return phases
}

func (c *comparison) quota(ctx context.Context, args []string) error {
	var l quotaLoad
	f := flags.New(c.Bench+" compare quota", fmt.Sprintf(quotaUsage, c.Bench))
	f.IntVar(&l.pods, "pods", 10_000, "`number` of pods")
	f.IntVar(&l.rate, "rate", 1000, "`number` of updates per second")
	f.IntVar(&l.periods, "periods", 3, "`number` of periods")
	f.DurationVar(&l.period, "period", fleet.Period, "time between compactions")
	quota := f.Int("quota-mib", 2048, "the members' quota in `MiB`")
	count := f.Int("members", 1, "`number` of members")
	switch err := c.parse(f, args); {
	case err != nil:
		return err
	case min(l.pods, l.rate, l.periods, *quota, *count) < 1 || l.period <= 0:
		return errors.New("--pods, --rate, --periods, --period, --quota-mib and --members must be positive")
	case l.pods > podsMax || l.rate > updatesMax || l.periods > periodsMax:
		return fmt.Errorf("the limits are %d for --pods, %d for --rate and %d for --periods",
			podsMax, updatesMax, periodsMax)
	}
	load := fmt.Sprintf("%d pods, %d updates/s, a quota of %d MiB, %d periods of %v",
		l.pods, l.rate, *quota, l.periods, l.period)
	return c.each(ctx, load, func(server probe.Server) (run, error) {
		server.Flags = append([]string{fmt.Sprint("--quota-backend-bytes=", int64(*quota)<<20)}, server.Flags...)
		r, err := c.start(ctx, fleet.Options{Nodes: 1, Period: l.period}, *count, server)
		if err != nil {
			return run{}, err
		}
		t, err := r.Replay(ctx, l.model(), l.phases())
		if err = errors.Join(err, r.Close()); err != nil {
			return run{}, err
		}
		c.printPhases(t)
		if t.Stopped != "" {
			return run{}, errors.New(t.Stopped)
		}
		return run{Figures: quotaFigures(t), Fleet: &fleet.Result{Trials: []*fleet.Trial{t}}}, nil
	})
}

func (c *comparison) printPhases(t *fleet.Trial) {
	c.progress.Clear()
	for _, table := range t.Tables() {
		c.out.Linef("")
		c.out.Table(table)
	}
	if failure := t.Failure(); failure != "" {
		c.out.Linef("\nFirst missed mark: %s", failure)
	}
	if t.Bottleneck != "" {
		c.out.Linef("\nThe load generator was a bottleneck in %s", t.Bottleneck)
	}
}

func quotaFigures(t *fleet.Trial) []fleet.Figure {
	var writes, refused, failed int
	for _, p := range t.Phases[1:] { // without the fill
		writes, refused, failed = writes+p.Writes, refused+p.FailedWrites, failed+p.Failed
	}
	return []fleet.Figure{
		{Name: "refused writes", Value: float64(refused)},
		{Name: "writes sent", Value: float64(writes)},
		{Name: "failed watches and compactions", Value: float64(failed - refused)},
		{Name: "worst write p99, ms", Value: t.Peak(func(p fleet.PhaseResult) float64 { return p.WriteP99 })},
	}
}
