// Package idle measures the CPU time, context switches and memory of members without any request.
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

const about = `Measures what members cost without any request, on Sluice and on etcd 3.7.4. The figures are ` +
	`sums over the members. A run of over two minutes includes Go's periodic garbage collection. Needs Linux.`

// idleSettleTime lets the members finish their start-up work.
const idleSettleTime = 4 * time.Second

// Run is the command compare idle.
func Run(ctx context.Context, h host.Host, args []string) error {
	c, f := compare.New(h, "idle", about)
	duration := f.Duration("duration", 10*time.Second, "length of a run")
	members := f.Int("members", 3, "`number` of members")
	connections := f.Int("connections", 0, "`number` of clients that read a key just before the run, and stay connected")
	if err := c.Parse(f, args); err != nil {
		return err
	}
	if *duration < time.Second || *members < 1 || *members > 7 || *connections < 0 || *connections > 10_000 {
		return flags.Invalid(errors.New("--duration must be at least 1s, --members 1 to 7, and --connections 0 to 10000"))
	}
	return c.Each(ctx, "Idle members", func(server launch.Server) (_ compare.Run, err error) {
		cluster, err := launch.Start(ctx, c.Config(server, *members), nil)
		if err != nil {
			return compare.Run{}, err
		}
		defer func() { err = errors.Join(err, cluster.Stop()) }()
		figures, err := measureIdle(ctx, cluster, *connections, *duration)
		return compare.Run{Figures: figures}, err
	})
}

func measureIdle(ctx context.Context, c *launch.Cluster, clients int, duration time.Duration) ([]compare.Figure, error) {
	if err := sleep.OrError(ctx, idleSettleTime); err != nil {
		return nil, err
	}
	for i := range clients {
		client, err := c.Client(c.Members[i%len(c.Members)])
		if err == nil {
			_, err = client.Get(ctx, "key")
		}
		if err != nil {
			return nil, err
		}
	}
	before, errBefore := readIdleCost(c.Members)
	err := sleep.OrError(ctx, duration)
	after, errAfter := readIdleCost(c.Members)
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
