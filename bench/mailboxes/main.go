// Command mailboxes measures what each mailbox size trades, under the loads where it should matter. The figures
// of docs/tuning.md come from it. A steady load lasts one second.
//
// Every run starts three members on loopback. A round runs a load once with the defaults and once with each size, and
// the results are ratios within a round. The last column counts the runs after which the advice named a mailbox.
//
//	go run ./bench/mailboxes
//	go run ./bench/mailboxes -only watchers -set mailbox-watch=1,mailbox-watch=16 -rounds 9
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"strings"
	"syscall"

	"sluice/bench/internal/paired"
	"sluice/bench/process"
	"sluice/bench/stats"
)

func main() {
	only := flag.String("only", "", "loads to run, separated by commas (default all)")
	set := flag.String("set", "", "sizes to try instead of each load's own: name=value,...; "+
		"program=PATH tries another program")
	rounds := flag.Int("rounds", 5, "runs per size")
	verbose := flag.Bool("v", false, "print every run with its advice")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	err := run(ctx, split(*only), split(*set), *rounds, *verbose)
	stop()
	process.CleanUp()
	if err != nil {
		fmt.Fprintln(os.Stderr, "mailboxes:", err)
		os.Exit(1)
	}
}

func split(list string) []string {
	return strings.FieldsFunc(list, func(r rune) bool { return r == ',' })
}

func run(ctx context.Context, only, sizes []string, rounds int, verbose bool) error {
	if rounds < 1 {
		return errors.New("-rounds must be positive")
	}
	chosen, err := selectLoads(only)
	if err != nil {
		return err
	}
	program, err := process.Sluice()
	if err != nil {
		return err
	}
	for _, l := range chosen {
		if len(sizes) > 0 {
			l.sizes = sizes
		}
		results, err := measure(ctx, program, l, rounds, verbose)
		if err != nil {
			return fmt.Errorf("%s: %w", l.name, err)
		}
		fmt.Print(report(l, results))
	}
	return nil
}

// defaults is the size of the runs that change nothing.
const defaults = ""

// measure returns the rounds' results by size.
func measure(ctx context.Context, program string, l load, rounds int, verbose bool) (map[string][]result, error) {
	results := map[string][]result{}
	for _, order := range paired.Rounds(rounds, append([]string{defaults}, l.sizes...)...) {
		for _, size := range order {
			r, err := runOnce(ctx, program, l, size)
			if err != nil {
				return nil, fmt.Errorf("%q: %w", size, err)
			}
			if verbose {
				fmt.Printf("%s %s: %.0f/s, p99 %.1f ms\n%s", l.name, size, r.rate, r.p99Millis, r.advice.Text())
			}
			results[size] = append(results[size], r)
		}
	}
	return results, nil
}

func report(l load, results map[string][]result) string {
	const columns = "  %-28s %17s %17s %17s %17s %17s %7s %6s\n"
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
	text := fmt.Sprintf("\n%s: %s\n", l.name, l.summary) +
		fmt.Sprintf(columns, "size", "writes", "p99 of writes", "delivered writes", "p99 of events", "peak memory",
			"failed", "named")
	for _, size := range append([]string{defaults}, l.sizes...) {
		var cells []string
		for _, m := range measures {
			usual := column(results[defaults], m.of)
			cell := fmt.Sprintf("%.0f%s", stats.Median(usual), m.unit)
			if stats.Median(usual) == 0 {
				cell = "-"
			} else if size != defaults {
				r := stats.PairedRatio(column(results[size], m.of), usual)
				cell = fmt.Sprintf("%.2f (%.2f-%.2f)", r.Median, r.Low, r.High)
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
		name := size
		if size == defaults {
			name = "defaults"
		}
		text += fmt.Sprintf(columns, name, cells[0], cells[1], cells[2], cells[3], cells[4],
			fmt.Sprint(failed), fmt.Sprint(named))
	}
	return text
}

func column(results []result, of func(result) float64) (values []float64) {
	for _, r := range results {
		values = append(values, of(r))
	}
	return values
}
