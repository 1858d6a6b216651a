// Command mailboxes measures what each mailbox size trades, under the loads where it should matter. A steady
// load lasts one second.
//
// Every run starts three members on loopback. A round runs a load once with the defaults and once with each size, and
// the results are ratios within a round. The last column counts the runs after which the advice named a mailbox.
//
//	go run ./bench/mailboxes
//	go run ./bench/mailboxes -only watchers -set mailbox-watch=1,mailbox-watch=16 -rounds 9
package mailboxes

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"strings"

	"sluice/bench/command/flags"
	"sluice/bench/programs"
	"sluice/bench/report/term"
	"sluice/bench/stats"
)

func main() {
	only := flag.String("only", "", "loads, separated by commas (default all)")
	set := flag.String("set", "", "sizes to try instead of each load's own: name=value,...; "+
		"program=PATH tries another program")
	rounds := flag.Int("rounds", 5, "runs per size")
	verbose := flag.Bool("v", false, "print every run with its advice")
	flag.Parse()
	flags.Main("mailboxes", func(ctx context.Context) error {
		defer programs.CleanUp()
		program, err := programs.Sluice()
		if err != nil {
			return err
		}
		return run(ctx, program, *only, strings.FieldsFunc(*set, func(r rune) bool { return r == ',' }), *rounds, *verbose)
	})
}

func run(ctx context.Context, program, only string, sizes []string, rounds int, verbose bool) error {
	if rounds < 1 {
		return errors.New("-rounds must be positive")
	}
	chosen, err := flags.Select(loads(), only, "load")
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
func runLoad(out io.Writer, s flags.Scenario[load], rounds int, measure func(size string) (result, error)) error {
	results := map[string][]result{}
	for round, order := range stats.Rounds(rounds, append([]string{defaults}, s.Load.sizes...)...) {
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

func report(w io.Writer, s flags.Scenario[load], results map[string][]result) {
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
	out := term.Report{Out: w, Widths: []int{-28, 17, 17, 17, 17, 17, 7, 6}}
	out.Linef("\n%s: %s", s.Name, s.About)
	out.Row("size", "writes", "p99 of writes", "delivered writes", "p99 of events", "peak memory", "failed", "named")
	for _, size := range append([]string{defaults}, s.Load.sizes...) {
		if len(results[size]) == 0 {
			continue
		}
		cells := []string{size}
		for _, m := range measures {
			usual := stats.Column(results[defaults], m.of)
			cell := fmt.Sprintf("%.0f%s", stats.Median(usual), m.unit)
			if stats.Median(usual) == 0 {
				cell = "-"
			} else if size != defaults {
				cell = term.Ratio(stats.Column(results[size], m.of), usual)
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
