// Command mailboxes measures what each mailbox size trades, under the loads where it should matter. A steady
// load lasts one second.
//
// Every run starts three members on loopback. A round runs a load once with the defaults and once with each size, and
// the results are ratios within a round. The last column counts the runs after which the advice named a mailbox.
//
//	go run ./bench/mailboxes
//	go run ./bench/mailboxes -only watchers -set mailbox-watch=1,mailbox-watch=16 -rounds 9
//
// The sweep instead tries every mailbox and batch limit under puts, at three round trips and two value sizes, and
// under a crowd of 13,824 requests. It takes about 15 minutes, changes the sizes at run time, and says which defaults
// lose. It continues from the results in its file, so delete that to start again.
//
//	go run ./bench/mailboxes -sweep sweep.json
//	go run ./bench/mailboxes -sweep /tmp/one.json -only 2ms-small -set mailbox-apply
//	go run ./bench/mailboxes -draw sweep.json mailboxes.svg
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"strings"

	"sluice/bench/internal/paired"
	"sluice/bench/internal/scenario"
	"sluice/bench/process"
	"sluice/bench/stats"
)

func main() {
	only := flag.String("only", "", "loads, or conditions of the sweep, separated by commas (default all)")
	set := flag.String("set", "", "sizes to try instead of each load's own: name=value,...; "+
		"program=PATH tries another program. With -sweep: the settings to try")
	rounds := flag.Int("rounds", 5, "runs per size")
	verbose := flag.Bool("v", false, "print every run with its advice")
	save := flag.String("sweep", "", "run the sweep, and save its results in this `file`")
	saved := flag.String("draw", "", "draw the sweep's results in this `file` as the SVG file that the argument names")
	flag.Parse()
	scenario.Main("mailboxes", func(ctx context.Context) error {
		if *saved != "" {
			if flag.NArg() != 1 {
				return errors.New("-draw needs the results and the picture's file name")
			}
			return draw(*saved, flag.Arg(0))
		}
		program, err := process.Sluice()
		if err != nil {
			return err
		}
		if *save != "" {
			return sweep(ctx, program, *only, *set, *save)
		}
		return run(ctx, program, *only, strings.FieldsFunc(*set, func(r rune) bool { return r == ',' }), *rounds, *verbose)
	})
}

func run(ctx context.Context, program, only string, sizes []string, rounds int, verbose bool) error {
	if rounds < 1 {
		return errors.New("-rounds must be positive")
	}
	chosen, err := scenario.Select(loads(), only, "load")
	if err != nil {
		return err
	}
	for _, s := range chosen {
		if len(sizes) > 0 {
			s.Load.sizes = sizes
		}
		measure := func(size string) (result, error) {
			r, err := runOnce(ctx, program, s.Load, size)
			if err == nil && verbose {
				fmt.Printf("%s %s: %.0f/s, p99 %.1f ms\n%s", s.Name, size, r.rate, r.p99Millis, r.advice.Text())
			} else if err == nil {
				logRun(os.Stderr, s.Name+" "+size, r)
			}
			return r, err
		}
		if err := runLoad(os.Stdout, s, rounds, measure); err != nil {
			return err
		}
	}
	return nil
}

// runLoad measures each size of a load, and prints its table. After an error, that has the runs so far.
func runLoad(out io.Writer, s scenario.Scenario[load], rounds int, measure func(size string) (result, error)) error {
	results := map[string][]result{}
	for round, order := range paired.Rounds(rounds, append([]string{defaults}, s.Load.sizes...)...) {
		for _, size := range order {
			r, err := measure(size)
			if err != nil {
				s.About += fmt.Sprintf("; unfinished, in round %d of %d", round+1, rounds)
				report(out, s, results)
				return fmt.Errorf("%s: %s: %w", s.Name, size, err)
			}
			results[size] = append(results[size], r)
		}
	}
	report(out, s, results)
	return nil
}

// logRun prints the figures of a run that has just ended. They are only progress, so a write error is ignored.
func logRun(log io.Writer, name string, r result) {
	_, _ = fmt.Fprintf(log, "%s: %.0f/s, p99 %.1f ms, %d failed\n", name, r.rate, r.p99Millis, r.failed)
}

// defaults is the size of the runs that change nothing.
const defaults = "defaults"

func report(w io.Writer, s scenario.Scenario[load], results map[string][]result) {
	if len(results) == 0 {
		return
	}
	measures := []struct {
		unit string
		of   func(result) float64
	}{
		{"/s", func(r result) float64 { return r.rate }},
		{" ms", func(r result) float64 { return r.p99Millis }},
		{"/s", func(r result) float64 { return r.deliveryRate }},
		{" ms", func(r result) float64 { return r.eventMillis }},
		{" MiB", func(r result) float64 { return r.peakMiB }},
	}
	out := scenario.Report{Out: w, Widths: []int{-28, 17, 17, 17, 17, 17, 7, 6}}
	out.Linef("\n%s: %s", s.Name, s.About)
	out.Row("size", "writes", "p99 of writes", "delivered writes", "p99 of events", "peak memory", "failed", "named")
	for _, size := range append([]string{defaults}, s.Load.sizes...) {
		if len(results[size]) == 0 {
			continue
		}
		cells := []string{size}
		for _, m := range measures {
			usual := scenario.Column(results[defaults], m.of)
			cell := fmt.Sprintf("%.0f%s", stats.Median(usual), m.unit)
			if stats.Median(usual) == 0 {
				cell = "-"
			} else if size != defaults {
				cell = scenario.Ratio(scenario.Column(results[size], m.of), usual)
			}
			cells = append(cells, cell)
		}
		failed, named := 0, 0
		for _, r := range results[size] {
			failed += r.failed
			if strings.HasPrefix(r.advice.Setting, "mailbox-") {
				named++
			}
		}
		out.Row(append(cells, fmt.Sprint(failed), fmt.Sprint(named))...)
	}
}
