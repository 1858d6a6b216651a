package mailboxes

import (
	"context"
	"errors"
	"strings"
	"time"

	"sluice/bench/launch"
	"sluice/bench/process"
	"sluice/server/cli/tune"
	"sluice/server/report"
)

const runTimeout = time.Minute

// result is one run of a load.
type result struct {
	rate         float64 // of writes, until their responses
	deliveryRate float64 // of writes, until the watchers have their events; 0 without watchers
	p99Millis    float64 // of writes
	eventMillis  float64 // p99 from put to event; 0 without watchers
	failed       int
	peakMiB      float64 // of the member with the highest peak
	advice       report.Advice
}

// runOnce runs a load on new members, because a member keeps the memory of earlier runs.
func runOnce(ctx context.Context, program string, l load, size string) (r result, err error) {
	ctx, cancel := context.WithTimeout(ctx, runTimeout)
	defer cancel()
	flags := l.flags
	if other, ok := strings.CutPrefix(size, "program="); ok {
		program = other
	} else if size != defaults {
		flags = append([]string{"--tune=" + size}, flags...)
	}
	var setDelays []func(time.Duration)
	c, err := launch.Start(ctx, launch.Config{
		Program: program, Count: 3, Flags: flags, RTT: 2 * l.linkDelay, Prefix: "sluice-mailboxes-",
	}, func(c *launch.Cluster) error {
		for _, d := range c.Members {
			if l.syncDelay > 0 {
				setDelays = append(setDelays, d.ControlSyncs())
			}
		}
		return nil
	})
	if err != nil {
		return r, err
	}
	defer func() { err = errors.Join(err, c.Stop()) }()
	for _, set := range setDelays {
		set(l.syncDelay)
	}
	tuner, err := tune.NewClient(tune.Target{Endpoints: c.URLs})
	if err != nil {
		return r, err
	}
	defer tuner.Close()
	mark, err := tuner.Mark(ctx)
	if err != nil {
		return r, err
	}
	if r, err = l.run(ctx, c.URLs); err != nil {
		return r, err
	}
	for _, d := range c.Members {
		memory, err := process.ReadMemory(d.PID())
		if err != nil {
			return r, launch.Explain(d, err)
		}
		r.peakMiB = max(r.peakMiB, float64(memory.Peak)/(1<<20))
	}
	r.advice, err = tuner.AdviseSince(ctx, mark)
	return r, err
}
