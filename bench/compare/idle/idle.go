// Package idle measures the CPU time, context switches and memory of three members without any request.
package idle

import (
	"context"
	"errors"
	"time"

	"sluice/bench/command/flags"
	"sluice/bench/command/host"
	"sluice/bench/compare"
	"sluice/bench/launch"
	"sluice/bench/process"
	"sluice/internal/sleep"
)

const about = `Measures what three members cost without any request, on Sluice and on etcd 3.7.4. The figures are ` +
	`sums over the members. Needs Linux.`

// idleSettleTime lets the members finish their start-up work.
const idleSettleTime = 4 * time.Second

// Run is the command compare idle.
func Run(ctx context.Context, h host.Host, args []string) error {
	c, f := compare.New(h, "idle", about)
	duration := f.Duration("duration", 10*time.Second, "length of a run")
	if err := c.Parse(f, args); err != nil {
		return err
	}
	if *duration < time.Second {
		return flags.Invalid(errors.New("--duration must be at least 1s"))
	}
	return c.Each(ctx, "Three idle members", func(server launch.Server) (_ compare.Run, err error) {
		cluster, err := launch.Start(ctx, c.Config(server, 3), nil)
		if err != nil {
			return compare.Run{}, err
		}
		defer func() { err = errors.Join(err, cluster.Stop()) }()
		figures, err := measureIdle(ctx, cluster.Members, *duration)
		return compare.Run{Figures: figures}, err
	})
}

func measureIdle(ctx context.Context, members []*process.Daemon, duration time.Duration) ([]compare.Figure, error) {
	if err := sleep.OrError(ctx, idleSettleTime); err != nil {
		return nil, err
	}
	before, errBefore := readIdleCost(members)
	err := sleep.OrError(ctx, duration)
	after, errAfter := readIdleCost(members)
	return []compare.Figure{
		{Name: "CPU, ms per second", Value: 1000 * (after.cpu - before.cpu).Seconds() / duration.Seconds()},
		{Name: "context switches per second", Value: float64(after.switches-before.switches) / duration.Seconds()},
		{Name: "anonymous memory, MiB", Value: float64(after.anonymousBytes) / (1 << 20)},
	}, errors.Join(errBefore, err, errAfter)
}

// idleCost is what the members have used since they started.
type idleCost struct {
	cpu            time.Duration
	switches       int64
	anonymousBytes int64
}

func readIdleCost(members []*process.Daemon) (sum idleCost, _ error) {
	for _, d := range members {
		cpu, errCPU := process.CPUTime(d.PID())
		switches, errSwitches := process.Timeslices(d.PID())
		memory, errMemory := process.ReadMemory(d.PID())
		if err := errors.Join(errCPU, errSwitches, errMemory); err != nil {
			return sum, err
		}
		sum.cpu += cpu
		sum.switches += switches
		sum.anonymousBytes += memory.Anonymous
	}
	return sum, nil
}
