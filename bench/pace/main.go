// Command pace compares Sluice with etcd at the pace of most real clusters: idle, or a few requests at a time. There is
// nothing to batch then, so it measures the cost of waking up. It needs Linux and a quiet machine.
//
//	go run ./bench/pace
//	go run ./bench/pace -only steady -pairs 5 -sluice-flags=--enable-pprof
//
// It also measures what the archive costs, what a total loss loses, and how long a revert takes.
//
//	go run ./bench/pace -archive -together -only steady,single,loss,revert
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"slices"
	"strings"
	"syscall"
	"time"

	"sluice/bench/internal/paired"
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
	only := flag.String("only", "idle,steady,single", "loads to run, separated by commas; there are also loss and revert")
	flags := flag.String("sluice-flags", "", "further flags for Sluice's members")
	flag.IntVar(&c.pairs, "pairs", 3, "pairs of runs per load")
	flag.DurationVar(&c.duration, "duration", 10*time.Second, "length of a run")
	flag.StringVar(&c.other, "against", "", "a program to compare with instead of etcd, such as an earlier Sluice")
	flag.BoolVar(&c.archive, "archive", false, "compare Sluice with an archive on S3 to Sluice without one")
	flag.BoolVar(&c.together, "together", false, "run both sides at once, so that noise affects them alike")
	flag.Parse()
	c.flags = strings.Fields(*flags)
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	err := c.run(ctx, strings.Split(*only, ","))
	stop()
	process.CleanUp()
	if err != nil {
		fmt.Fprintln(os.Stderr, "pace:", err)
		os.Exit(1)
	}
}

func (c comparison) run(ctx context.Context, names []string) error {
	if c.pairs < 1 || c.duration <= 0 {
		return errors.New("-pairs and -duration must be positive")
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
	for _, name := range names {
		switch i := slices.IndexFunc(loads, func(l load) bool { return l.name == name }); {
		case i >= 0:
			err = c.compare(ctx, loads[i], sluice)
		case name == "loss":
			err = c.repeat(ctx, "loss: writes missing from the archive after three members lose their disks",
				server{sluice, c.flags, true}, loss)
		case name == "revert":
			err = c.repeat(ctx, "revert: 10,000 deleted keys of 1.5 KB on three members",
				server{sluice, c.flags, c.archive}, revert)
		default:
			return fmt.Errorf("unknown load %q: choose from idle, steady, single, loss and revert", name)
		}
		if err != nil {
			return fmt.Errorf("%s: %w", name, err)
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
	fmt.Printf("\n%s: %s\n  %-28s %8s %8s  %s\n", l.name, l.summary, "", "Sluice", "other", "ratio (95% CI)")
	for i, m := range results[0][0] {
		var values [2][]float64
		for side, runs := range results {
			for _, r := range runs {
				values[side] = append(values[side], r[i].value)
			}
		}
		ratio := stats.PairedRatio(values[0], values[1])
		fmt.Printf("  %-28s %8.2f %8.2f  %.2f (%.2f-%.2f)\n",
			m.name, stats.Median(values[0]), stats.Median(values[1]), ratio.Median, ratio.Low, ratio.High)
	}
	return nil
}
