// Command pace compares Sluice with etcd at the pace of most real clusters: idle, or a few requests at a time. There is
// nothing to batch then, so it measures the cost of waking up. It needs Linux and a quiet machine.
//
//	go run ./bench/compare/idle
//	go run ./bench/compare/idle -only steady -pairs 5 -sluice-flags=--enable-pprof
//	go run ./bench/compare/idle -only steady,saturated -against OLDER-SLUICE
//
// It also measures what the archive costs, what a total loss loses, and how long a revert takes.
//
//	go run ./bench/compare/idle -archive -together -only steady,single,loss,revert
//
// -together runs both sides at once, for a noisy machine. A put on three members takes one sync on each, and three
// messages per follower: holding back the commit index would delay watchers and reads there. This package's tests bound
// those counts.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"sluice/bench/internal/paired"
	"sluice/bench/internal/scenario"
	"sluice/bench/process"
	"sluice/bench/stats"
)

// comparison is one invocation.
type comparison struct {
	pairs    int
	duration time.Duration
	flags    []string // for Sluice
	other    string   // the program to compare with; empty for etcd
	archive  bool
	together bool
}

func main() {
	var c comparison
	only := flag.String("only", "idle,steady,single", "comma-separated loads; there are also saturated, loss and revert")
	flags := flag.String("sluice-flags", "", "further flags for Sluice's members")
	flag.IntVar(&c.pairs, "pairs", 3, "pairs of runs per load")
	flag.DurationVar(&c.duration, "duration", 10*time.Second, "length of a run")
	flag.StringVar(&c.other, "against", "", "a program to compare with instead of etcd, such as an earlier Sluice")
	flag.BoolVar(&c.archive, "archive", false, "compare Sluice with an archive on S3 to Sluice without one")
	flag.BoolVar(&c.together, "together", false, "run both sides at once, so that noise affects them alike")
	flag.Parse()
	c.flags = strings.Fields(*flags)
	scenario.Main("pace", func(ctx context.Context) error { return c.run(ctx, *only) })
}

func (c comparison) run(ctx context.Context, names string) error {
	if c.pairs < 1 || c.duration <= 0 {
		return errors.New("-pairs and -duration must be positive")
	}
	chosen, err := scenario.Select(loads, names, "load")
	if err != nil {
		return err
	}
	sluice, err := process.Sluice()
	if err != nil {
		return err
	}
	if c.other == "" && c.archive {
		c.other = sluice
	} else if c.other == "" {
		tools, err := process.Oracle()
		if err != nil {
			return err
		}
		c.other = tools.Etcd
	}
	for _, s := range chosen {
		fmt.Printf("\n%s: %s\n", s.Name, s.About)
		measure := c.compare
		if s.Load.event != nil {
			measure = c.repeat
		}
		if err := measure(ctx, s.Load, sluice); err != nil {
			return fmt.Errorf("%s: %w", s.Name, err)
		}
	}
	return nil
}

func (c comparison) compare(ctx context.Context, l load, sluice string) error {
	servers := [2]server{{sluice, c.flags, c.archive}, {program: c.other}}
	var results [2][]result
	for _, sides := range paired.Rounds(c.pairs, 0, 1) {
		atOnce := 1
		if c.together {
			atOnce = 2
		}
		for group := range slices.Chunk(sides, atOnce) {
			var running []server
			for _, side := range group {
				running = append(running, servers[side])
			}
			got, err := l.measure(ctx, running, c.duration)
			if err != nil {
				return err
			}
			for i, side := range group {
				results[side] = append(results[side], got[i])
			}
		}
	}
	out := scenario.Report{Out: os.Stdout, Widths: []int{-28, 8, 8, 18}}
	out.Row("", "Sluice", "other", "ratio (95% CI)")
	for i, m := range results[0][0] {
		value := func(r result) float64 { return r[i].value }
		ours, theirs := scenario.Column(results[0], value), scenario.Column(results[1], value)
		out.Row(m.name, fmt.Sprintf("%.2f", stats.Median(ours)), fmt.Sprintf("%.2f", stats.Median(theirs)),
			scenario.Ratio(ours, theirs))
	}
	return out.Err
}
