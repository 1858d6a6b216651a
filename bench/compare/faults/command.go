package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	"sluice/bench/compare/faults"
	"sluice/tests/outage/internal/trial"
	"sluice/bench/process"
)

// parseSides parses the value of -beside.
func parseSides(list string) (sides []cost.Side, err error) {
	if list == "none" {
		return nil, nil
	}
	for name := range strings.SplitSeq(list, ",") {
		if !slices.Contains(cost.References(), cost.Side(name)) {
			return nil, fmt.Errorf("-beside takes none, or some of %v with commas between them", cost.References())
		}
		sides = append(sides, cost.Side(name))
	}
	return sides, nil
}

// rows returns the rows that -run selects. It must mention the long ones, unless they are only listed.
func (o options) rows() []cost.Row {
	long := o.list || strings.Contains(o.filter.String(), cost.LongPrefix)
	return slices.DeleteFunc(cost.Rows(), func(r cost.Row) bool {
		return !o.filter.MatchString(r.Name) || strings.HasPrefix(r.Name, cost.LongPrefix) && !long
	})
}

// runCost is the command with -cost.
func runCost(ctx context.Context, o options) (status int, err error) {
	rows := o.rows()
	if len(rows) == 0 {
		return 0, errors.New("no row matches -run; see -cost -list")
	}
	if o.list {
		for _, r := range rows {
			fmt.Println(r.Name)
		}
		return 0, nil
	}
	status, isolated := runIsolated(ctx)
	if isolated {
		return status, nil
	}
	dir, err := os.MkdirTemp("", "sluice-outage-")
	if err != nil {
		return 0, err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	plan, err := newPlan(ctx, o, dir)
	if err != nil {
		return 0, err
	}
	var skipped strings.Builder
	rows = slices.DeleteFunc(rows, func(r cost.Row) bool {
		reason := plan.Lacks(r)
		if reason != nil {
			fmt.Fprintf(&skipped, "NOT RUN: %s: %v\n", r.Name, reason)
		}
		return reason != nil
	})
	fmt.Printf("measuring %d rows, %d clusters at a time\n", len(rows), o.parallel)
	stopMeter := startMeter()
	status = summarizeCost(plan.Run(ctx, rows, func(line string) { fmt.Println(line) }))
	fmt.Printf("%s\n%s", stopMeter(), skipped.String())
	if ctx.Err() != nil {
		return 0, errors.New("interrupted")
	}
	return status, nil
}

// newPlan finds or builds the programs. dir is for temporary files.
func newPlan(ctx context.Context, o options, dir string) (cost.Plan, error) {
	plan := cost.Plan{
		Beside: o.beside, Count: o.count, Parallel: o.parallel,
		Host: trial.Inspect(dir), Dir: dir, Logs: cmp.Or(o.logs, filepath.Join(dir, "logs")),
	}
	program, err := o.sluiceProgram(ctx, dir)
	if err != nil {
		return plan, err
	}
	plan.Sluice, err = exec.LookPath(program)
	if err != nil || !slices.Contains(o.beside, cost.Etcd) {
		return plan, err
	}
	tools, err := process.Oracle()
	plan.Etcd = tools.Etcd
	return plan, err
}

// summarizeCost prints the table, the findings and the errors, and returns the exit status.
func summarizeCost(comparisons []cost.Comparison) int {
	fmt.Printf("\n%s\n", cost.Report(comparisons))
	var findings, failures int
	for _, c := range comparisons {
		for _, finding := range c.Findings() {
			findings++
			fmt.Printf("FINDING: %s: %s\n", c.Row.Name, finding)
		}
		if c.Err != nil {
			failures++
			fmt.Printf("ERROR: %s: %v\n", c.Row.Name, c.Err)
		}
	}
	fmt.Printf("%d rows: %d findings, %d rows with errors\n", len(comparisons), findings, failures)
	return exitStatus(findings, failures)
}
