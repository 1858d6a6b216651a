package diagnoses

import (
	"context"
	"math/rand/v2"
	"time"

	"sluice/internal/cause"
	"sluice/internal/condition"
	"sluice/internal/sleep"
	"sluice/tests/testkit/trials"
)

// This file has the incidents in which members restart. All of them run again when the tools are asked.

const rollingRestart fault = "rolling restart"

var restarts = []incident{
	{name: "followers keep crashing", failing: true, begin: crashRepeatedly, draw: func(p *plan, rng *rand.Rand) {
		p.useThreeMembers(rng)
		p.target, p.endpoints = p.leader, pick(rng, p.endpoints, []int{p.leader})
		drawCrashes(p, rng)
	}},
	{name: "all members keep crashing", failing: true, begin: crashRepeatedly, draw: func(p *plan, rng *rand.Rand) {
		p.useThreeMembers(rng)
		p.target = everyone
		drawCrashes(p, rng)
	}},
	{name: rollingRestart, begin: restartInTurn, draw: func(p *plan, _ *rand.Rand) {
		p.right = []trials.Cause{
			healthy, anywhere(cause.Leader), {Name: cause.Pause, Anywhere: true, Mentions: []string{" started "}},
		}
	}},
}

// drawCrashes plans crashes of every member except the target. The right diagnoses name a member that has crashed.
func drawCrashes(p *plan, rng *rand.Rand) {
	p.delay, p.deadline = millis(rng, 1200, 2500), time.Second
	var crashed []string
	for i := range p.members {
		if i != p.target {
			crashed = append(crashed, name(i))
		}
	}
	p.right = []trials.Cause{
		{Name: string(condition.Restarts), Members: crashed},
		{Name: cause.Pause, Members: crashed, Mentions: []string{" started "}},
		anywhere(cause.Leader),
	}
}

// crashRepeatedly kills every member except the target three times. They stay down for the plan's delay, and then run
// for as long.
func crashRepeatedly(ctx context.Context, f *injection) error {
	for range 3 {
		if err := sleep.OrError(ctx, f.delay); err != nil {
			return err
		}
		for i, d := range f.Members {
			if i != f.target {
				d.Kill()
			}
		}
		if err := sleep.OrError(ctx, f.delay); err != nil {
			return err
		}
		for i, d := range f.Members {
			if i == f.target {
				continue
			}
			if err := d.Spawn(); err != nil {
				return err
			}
		}
		if err := f.Await(ctx); err != nil {
			return err
		}
	}
	return nil
}

func restartInTurn(ctx context.Context, f *injection) error {
	for _, d := range f.Members {
		if err := d.Stop(); err != nil {
			return err
		}
		if err := d.Start(ctx); err != nil {
			return err
		}
	}
	return nil
}
