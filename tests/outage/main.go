package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"regexp"
	"runtime"
	"slices"
	"syscall"

	"sluice/bench/launch/machine"
	"sluice/tests/outage/internal/compare"
	"sluice/tests/outage/internal/schedule"
	"sluice/tests/outage/internal/trial"
)

const (
	exitFindings = 1
	exitError    = 2
)

type options struct {
	program, results, logs string
	filter                 *regexp.Regexp
	seed                   uint64
	pairs, parallel, count int
	everySetting, list     bool
	regressions, soak      bool
}

func parseFlags() (o options, err error) {
	flag.StringVar(&o.program, "program", os.Getenv("SLUICE_PROGRAM"), "program to test (default: build this tree)")
	flag.StringVar(&o.results, "results", "", "file that saves each run; runs of the same program are reused from it")
	flag.StringVar(&o.logs, "logs", "", "directory that keeps the logs of findings and errors")
	filter := flag.String("run", "", "run only the scenarios whose name matches this regular expression")
	flag.Uint64Var(&o.seed, "seed", 1, "seed of the pairs")
	flag.IntVar(&o.pairs, "pairs", 100, "number of scenarios with two faults")
	flag.IntVar(&o.parallel, "parallel", min(4*runtime.NumCPU(), 16),
		"number of clusters at a time; each takes up to 1 GiB of memory")
	flag.BoolVar(&o.everySetting, "every-setting", false, "run each single fault under all four settings")
	flag.BoolVar(&o.regressions, "regressions", false, "run only the eight scenarios that Sluice 0.4.0 is known to fail")
	flag.BoolVar(&o.soak, "soak", false, "only renew 10,000 leases through 20 changes of leader, without etcd")
	flag.IntVar(&o.count, "count", 1, "number of times to run each scenario")
	flag.BoolVar(&o.list, "list", false, "print the names of the scenarios and exit")
	flag.Parse()
	if flag.NArg() > 0 || o.parallel < 1 || o.count < 1 || o.pairs < 0 {
		return o, errors.New("expected only flags, with -parallel and -count of at least 1 and -pairs of at least 0")
	}
	if o.regressions && o.soak {
		return o, errors.New("-regressions and -soak exclude each other")
	}
	o.filter, err = regexp.Compile(*filter)
	return o, err
}

func (o options) scenarios() []schedule.Scenario {
	list := slices.Concat(schedule.Singles(o.everySetting), schedule.Recipes(), schedule.Pairs(o.seed, o.pairs))
	if o.regressions {
		list = schedule.Regressions()
	} else if o.soak {
		list = []schedule.Scenario{schedule.Soak()}
	}
	list = slices.DeleteFunc(list, func(s schedule.Scenario) bool { return !o.filter.MatchString(s.Name()) })
	return schedule.Repeat(list, o.count)
}

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	status, err := run(ctx)
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "outage:", err)
		status = exitError
	}
	os.Exit(status)
}

func run(ctx context.Context) (status int, err error) {
	o, err := parseFlags()
	if err != nil {
		return 0, err
	}
	scenarios := o.scenarios()
	if len(scenarios) == 0 {
		return 0, errors.New("no scenario matches -run; see -list")
	}
	if o.list {
		for _, s := range scenarios {
			fmt.Println(s.Name())
		}
		return 0, nil
	}
	if status, ok := machine.RunIsolated(ctx); ok {
		return status, nil
	}
	dir, err := os.MkdirTemp("", "sluice-outage-")
	if err != nil {
		return 0, err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	host := machine.Inspect(dir)
	comparison, err := newComparison(ctx, o, host, dir)
	if err != nil {
		return 0, err
	}
	skipped := map[error]int{}
	scenarios = slices.DeleteFunc(scenarios, func(s schedule.Scenario) bool {
		reason := trial.Lacks(host, s)
		if reason != nil {
			skipped[reason]++
		}
		return reason != nil
	})
	fmt.Printf("comparing %d scenarios, %d at a time\n", len(scenarios), o.parallel)
	stopMeter := machine.StartMeter()
	results := comparison.Run(ctx, scenarios, func(r compare.Result) { fmt.Println(r) })
	status = summarize(results)
	fmt.Println(stopMeter())
	for reason, count := range skipped {
		fmt.Printf("NOT RUN: %d scenarios: %v\n", count, reason)
	}
	if len(results) < len(scenarios) {
		return 0, fmt.Errorf("interrupted after %d of %d scenarios", len(results), len(scenarios))
	}
	return status, nil
}

// summarize prints the table, repeats the results that fail the run, and returns the exit status.
func summarize(results []compare.Result) int {
	fmt.Printf("\n%s\n\n", compare.Table(results))
	var findings, failures, reruns int
	for _, r := range results {
		if r.Rerun {
			reruns++
		}
		switch {
		case r.Err != nil:
			failures++
		case len(r.Findings) > 0:
			findings++
		default:
			continue
		}
		fmt.Println(r)
	}
	fmt.Printf("%d scenarios: %d rerun, %d with findings, %d with errors\n", len(results), reruns, findings, failures)
	return exitStatus(findings, failures)
}

func exitStatus(findings, failures int) int {
	switch {
	case findings > 0:
		return exitFindings
	case failures > 0:
		return exitError
	}
	return 0
}
