package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"math"
	goruntime "runtime"
	"slices"
	"strings"
	"time"

	"sluice/bench/process"
	"sluice/bench/stats"
	"sluice/server/config"
)

// Axis is one setting of the daemon that a sweep varies.
type Axis struct {
	Flag   string // without dashes: "mailbox-persist"
	Values []string
}

// sweepOptions are what the sweep command was asked for.
type sweepOptions struct {
	stageOptions
	axes   []Axis
	rounds int
}

const (
	axesMax   = 2
	pointsMax = 100
)

func parseSweep(args []string) (sweepOptions, error) {
	var o sweepOptions
	f := flag.NewFlagSet("bench sweep", flag.ContinueOnError)
	finish := o.register(f)
	f.Func("vary", "a flag of the daemon and its values, mailbox-persist=1,4,16,64; once or twice", func(s string) error {
		name, values, ok := strings.Cut(s, "=")
		axis := Axis{strings.TrimLeft(name, "-"), strings.Split(values, ",")}
		if !ok || axis.Flag == "" || slices.Contains(axis.Values, "") {
			return errors.New("want flag=value,value")
		}
		for _, value := range axis.Values {
			if err := config.CheckFlag(axis.Flag, value); err != nil {
				return err
			}
		}
		o.axes = append(o.axes, axis)
		return nil
	})
	f.IntVar(&o.rounds, "rounds", 3, "runs of each point")
	if err := f.Parse(args); err != nil {
		return o, err
	}
	if err := finish(); err != nil {
		return o, err
	}
	if len(o.axes) == 0 {
		o.axes = []Axis{{"mailbox-persist", []string{"1", "4", "16", "64", "256"}}}
	}
	switch n := len(o.points()); {
	case len(o.axes) > axesMax:
		return o, fmt.Errorf("%d settings to vary, at most %d", len(o.axes), axesMax)
	case n > pointsMax:
		return o, fmt.Errorf("%d points, at most %d", n, pointsMax)
	case o.rounds < 1:
		return o, errors.New("rounds must be at least 1")
	}
	return o, nil
}

// points are all combinations of values, the last axis varying fastest.
func (o *sweepOptions) points() (all []Point) {
	all = []Point{{}}
	for _, axis := range o.axes {
		var next []Point
		for _, p := range all {
			for _, v := range axis.Values {
				next = append(next, Point{Values: append(slices.Clone(p.Values), v)})
			}
		}
		all = next
	}
	return all
}

// SweepResults is a sweep, as it is saved.
type SweepResults struct {
	Format int
	Began  time.Time
	Load   string
	CPUs   int
	Flags  []string `json:",omitempty"`
	Axes   []Axis
	Points []Point
}

// Point is one setting and its runs.
type Point struct {
	Values []string // one for each axis
	Runs   []Run
	Error  string `json:",omitempty"` // why runs are missing
}

// median is the middle of a measure over the runs of the point; low and high are its ends. All are NaN without runs.
func (p Point) median(of func(Run) float64) (mid, low, high float64) {
	var v []float64
	for _, r := range p.Runs {
		v = append(v, of(r))
	}
	if len(v) == 0 {
		none := math.NaN()
		return none, none, none
	}
	return stats.Median(v), slices.Min(v), slices.Max(v)
}

// runSweep runs every point once a round, in an order that turns around with each, so that what drifts over time
// meets all points alike. Every run has a daemon of its own, with an empty data directory.
func runSweep(ctx context.Context, o sweepOptions) error {
	var before SweepResults
	if err := readResults(o.against, &before, func() int { return before.Format }); err != nil {
		return err
	}
	program, err := process.Sluice()
	if err != nil {
		return err
	}
	now := SweepResults{
		Format: resultsFormat, Began: time.Now().UTC(), Load: o.loadNote(), CPUs: goruntime.NumCPU(), Flags: o.extra,
		Axes: o.axes, Points: o.points(),
	}
	order := make([]int, len(now.Points))
	for i := range order {
		order[i] = i
	}
	for round := range o.rounds {
		for n, i := range order {
			p := &now.Points[i]
			if p.Error != "" {
				continue
			}
			fmt.Fprintf(o.note, "\r\x1b[K[%s] round %d of %d, point %d of %d: %s",
				time.Since(now.Began).Round(time.Second), round+1, o.rounds, n+1, len(order), now.name(*p))
			run, err := o.runPoint(ctx, program, *p, uint64(round))
			if ctx.Err() != nil {
				return ctx.Err()
			}
			if err != nil {
				p.Error = err.Error()
				continue
			}
			p.Runs = append(p.Runs, run)
		}
		slices.Reverse(order)
		if err := writeResults(o.save, now); err != nil {
			return err
		}
	}
	fmt.Fprint(o.note, "\r\x1b[K")
	now.print(o.out)
	if o.against != "" {
		now.printAgainst(o.out, before)
	}
	if err := now.drawing().Store(o.report); err != nil {
		return err
	}
	return now.failed()
}

func (o *sweepOptions) runPoint(ctx context.Context, program string, p Point, seed uint64) (Run, error) {
	flags := slices.Clone(o.extra)
	for i, v := range p.Values {
		flags = append(flags, "--"+o.axes[i].Flag+"="+v)
	}
	t, err := launch(ctx, program, o.stageOptions, flags...)
	if err != nil {
		return Run{}, err
	}
	defer t.close()
	return t.load(ctx, o.stageOptions, seed)
}

// name is what distinguishes a point.
func (r *SweepResults) name(p Point) string {
	var parts []string
	for i, v := range p.Values {
		parts = append(parts, r.Axes[i].Flag+"="+v)
	}
	return strings.Join(parts, " ")
}

// failed reports the points that could not be measured.
func (r *SweepResults) failed() error {
	var failed []error
	for _, p := range r.Points {
		if p.Error != "" {
			failed = append(failed, fmt.Errorf("%s: %s", r.name(p), p.Error))
		}
	}
	return errors.Join(failed...)
}
