package idle

import (
	"context"
	"errors"
	"fmt"
	"time"

	"sluice/bench/command/flags"
	"sluice/bench/launch"
	"sluice/bench/load/fleet"
	"sluice/bench/process"
	"sluice/internal/sleep"
)

const idleUsage = `Usage: %s compare idle [flags]

Measures what three members cost without any request, on Sluice and on etcd 3.7.4. The figures are sums over the ` +
	`members. Needs Linux.`

// idleSettleTime lets the members finish their start-up work.
const idleSettleTime = 4 * time.Second

func (c *comparison) idle(ctx context.Context, args []string) error {
	f := flags.New(c.Bench+" compare idle", fmt.Sprintf(idleUsage, c.Bench))
	duration := f.Duration("duration", 10*time.Second, "length of a run")
	if err := c.parse(f, args); err != nil {
		return err
	}
	if *duration < time.Second {
		return errors.New("--duration must be at least 1s")
	}
	return c.each(ctx, "Three idle members", func(server launch.Server) (_ run, err error) {
		cfg := launch.Config{Program: server.Program, Count: 3, Flags: server.Flags, Parent: c.dir}
		cluster, err := launch.Start(ctx, cfg, nil)
		if err != nil {
			return run{}, err
		}
		defer func() { err = errors.Join(err, cluster.Close()) }()
		figures, err := measureIdle(ctx, cluster.Members, *duration)
		return run{Figures: figures}, err
	})
}

func measureIdle(ctx context.Context, members []*process.Daemon, duration time.Duration) ([]fleet.Figure, error) {
	if err := sleep.OrError(ctx, idleSettleTime); err != nil {
		return nil, err
	}
	before, errBefore := readIdleCost(members)
	err := sleep.OrError(ctx, duration)
	after, errAfter := readIdleCost(members)
	return []fleet.Figure{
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
