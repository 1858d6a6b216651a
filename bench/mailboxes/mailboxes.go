// Package mailboxes measures what each mailbox size trades, under the loads where it should matter. A steady
// load lasts one second.
//
// Every run starts three members on loopback. A round runs a load once with the defaults and once with each size, and
// the results are ratios within a round. The column "named" counts the runs after which the advice named a mailbox.
//
//	go run ./bench mailboxes
//	go run ./bench mailboxes --only watchers --set mailbox-watch=1,mailbox-watch=16 --rounds 9
package mailboxes

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"sluice/bench/command/flags"
	"sluice/bench/command/host"
	"sluice/bench/report/term"
	"sluice/bench/stats"
)

const usage = `Usage: %s mailboxes [flags]

Measures what each mailbox size trades, under the loads where it should matter. See go doc ./bench/mailboxes.`

// Run is the mailboxes command.
func Run(ctx context.Context, h host.Host, args []string) error {
	f := flags.New(h.Bench+" mailboxes", fmt.Sprintf(usage, h.Bench))
	only := f.String("only", "", "comma-separated `loads` (default all)")
	set := f.String("set", "", "`sizes` to try instead of each load's own: name=value,...; "+
		"program=PATH tries another program")
	rounds := f.Int("rounds", 5, "`number` of runs per size")
	verbose := f.Bool("v", false, "print every run's advice")
	if err := f.Read(args, h.Stdout); err != nil {
		return err
	}
	if *rounds < 1 {
		return flags.Invalid(errors.New("--rounds must be at least 1"))
	}
	chosen, err := flags.Select(loads(), *only, "load")
	if err != nil {
		return flags.Invalid(err)
	}
	program, err := h.Program()
	if err != nil {
		return err
	}
	out, log := term.NewWriter(h.Stdout), term.NewWriter(h.Stderr)
	for _, s := range chosen {
		if *set != "" {
			s.Load.sizes = strings.FieldsFunc(*set, func(r rune) bool { return r == ',' })
		}
		measure := func(size string) (result, error) {
			r, err := runOnce(ctx, program, s.Load, size)
			if err == nil {
				log.Linef("%s %s: %.0f/s, p99 %.1f ms, %d failed", s.Name, size, r.rate, r.p99Millis, r.failed)
			}
			if err == nil && *verbose {
				log.Linef("%s", r.advice.Text())
			}
			return r, err
		}
		if err := runLoad(out, s, *rounds, measure); err != nil {
			return err
		}
	}
	return out.Err()
}

// runLoad measures each size of a load, and prints its table. After an error, that has the runs so far.
func runLoad(out *term.Writer, s flags.Scenario[load], rounds int, measure func(size string) (result, error)) error {
	results := map[string][]result{}
	for round, order := range stats.Rounds(rounds, append([]string{defaults}, s.Load.sizes...)...) {
		for _, size := range order {
			r, err := measure(size)
			if err != nil {
				s.About += fmt.Sprintf("; unfinished, in round %d of %d", round+1, rounds)
				printResults(out, s, results)
				return fmt.Errorf("%s: %s: %w", s.Name, size, err)
			}
			results[size] = append(results[size], r)
		}
	}
	printResults(out, s, results)
	return nil
}

// defaults is the size of the runs that change nothing.
const defaults = "defaults"

func printResults(out *term.Writer, s flags.Scenario[load], results map[string][]result) {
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
	t := term.Table{Keys: 1, Head: []string{
		"size", "failed", "named", "writes", "write p99", "delivered", "event p99", "peak memory",
	}}
	for _, size := range append([]string{defaults}, s.Load.sizes...) {
		if len(results[size]) == 0 {
			continue
		}
		cells := []string{strings.TrimPrefix(size, "mailbox-")}
		for _, m := range measures {
			usual := stats.Column(results[defaults], m.of)
			cell := fmt.Sprintf("%.0f%s", stats.Median(usual), m.unit)
			if stats.Median(usual) == 0 {
				cell = "-"
			} else if size != defaults {
				cell = term.Ratio(stats.PairedRatio(stats.Column(results[size], m.of), usual))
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
		t.Rows = append(t.Rows, slices.Insert(cells, 1, fmt.Sprint(failed), fmt.Sprint(named)))
	}
	out.Linef("\n%s: %s", s.Name, s.About)
	out.Table(t)
}
