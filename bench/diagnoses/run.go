package diagnoses

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"sluice/bench/report/term"
	"sluice/tests/testkit/trials"
)

// Config describes a series of trials.
type Config struct {
	Program, Etcd, Etcdctl string // absolute paths
	Seed                   uint64 // of the first trial
	Step                   uint64 // between seeds; a multiple of Cycle repeats one situation
	Trials                 int    // in which the clients must have felt the cause
	Verbose                bool   // print the details of right diagnoses too
	Out                    io.Writer
	Record                 string        // a file to which the trials are added; Program must have the build tag evidence
	Late                   time.Duration // after which the incident history is asked too; 0 for never
}

// The shares of the diagnoses that are required to be right, and allowed to be wrong without doubt.
const rightMin, wrongMax = 0.85, 0.03

// Run runs trials and prints their scores. It returns an error if a tool misses the requirement.
func Run(ctx context.Context, cfg Config) error {
	var late lateQuestions
	err := run(ctx, cfg, &late)
	return errors.Join(err, late.report(term.NewWriter(cfg.Out)))
}

func run(ctx context.Context, cfg Config, late *lateQuestions) error {
	counts := map[string]map[score]int{byAdvice: {}, byStatus: {}, byVerdicts: {}, byPath: {}}
	scored, silent := map[string]int{}, map[string]int{}
	shares := map[string][]float64{}
	withErrors, hidden := 0, 0
	for seed := cfg.Seed; scored[byAdvice] < cfg.Trials; seed += cfg.Step {
		p := newPlan(seed)
		o, err := p.try(ctx, cfg)
		if err != nil {
			return fmt.Errorf("seed %d, %v: %w", seed, p, err)
		}
		if o.cluster != nil {
			late.ask(ctx, o.cluster, o, seed, cfg.Late)
		}
		if o.recorded != nil {
			o.recorded.Seed = seed
			if err := trials.Append(cfg.Record, *o.recorded); err != nil {
				return err
			}
		}
		if !o.disturbed && o.sampled.hasManyErrors() {
			withErrors++
		}
		if o.hidesErrors {
			hidden++
		}
		for _, tool := range o.silent {
			silent[tool]++
		}
		for tool, s := range o.scores {
			counts[tool][s]++
			scored[tool]++
			if len(o.votes[tool]) > 0 {
				shares[tool] = append(shares[tool], p.rightShare(tool, o.causes, o.votes[tool]))
			}
		}
		if _, err := fmt.Fprintf(cfg.Out, "%d: %v\n%s", seed, p, o.text(cfg.Verbose)); err != nil {
			return err
		}
	}
	table := term.Table{Head: []string{"tool", "trials", "right", "undecided", "wrong", "silent"}, Keys: 1}
	var missed []string
	for _, tool := range tools {
		n, c := scored[tool], counts[tool]
		row := []string{tool}
		for _, count := range []int{n, c[right], c[undecided], c[wrong], silent[tool]} {
			row = append(row, fmt.Sprint(count))
		}
		table.Rows = append(table.Rows, row)
		if float64(c[right]) < rightMin*float64(n) || float64(c[wrong]) > wrongMax*float64(n) || silent[tool] > 0 {
			missed = append(missed, tool)
		}
	}
	out := term.NewWriter(cfg.Out)
	out.Linef("")
	out.Table(table)
	for _, tool := range []string{byVerdicts, byPath} {
		var sum float64
		for _, share := range shares[tool] {
			sum += share
		}
		out.Linef("Request by request, %.0f%% of an average trial's slow time is right in the %s.",
			100*sum/float64(max(len(shares[tool]), 1)), tool)
	}
	out.Linef("In %d trials, at least a tenth of the attempts ended in an error. The status hid that in %d.",
		withErrors, hidden)
	if hidden > 0 {
		missed = append(missed, "the status's count of errors")
	}
	if err := out.Err(); err != nil || missed == nil {
		return err
	}
	return fmt.Errorf("too few right or too many wrong diagnoses: %s", strings.Join(missed, ", "))
}

func (o outcome) text(verbose bool) string {
	line, details := fmt.Sprintf("  %v, then %v", o.before, o.during), ""
	if o.cured != (experience{}) {
		line += fmt.Sprintf(", after the command %v", o.cured)
	}
	if o.disturbed {
		line += "; disturbed by the hypervisor"
	} else if o.scores == nil {
		line += "; not felt"
	}
	for _, tool := range tools {
		s, scored := o.scores[tool]
		if !scored {
			continue
		}
		line += fmt.Sprintf("; %s %s", tool, s)
		if slices.Contains(o.silent, tool) {
			line += " and SILENT"
		}
		switch {
		case s == right && !verbose:
		case tool == byAdvice:
			details += o.advice.Text()
		case tool == byStatus:
			details += o.status
		default:
			details += fmt.Sprintf("  %s: %v\n", tool, o.votes[tool])
		}
	}
	if o.hidesErrors {
		line += fmt.Sprintf("; status HIDES %d errors in %d attempts", o.sampled.errors, o.sampled.attempts)
		details += o.status
	}
	return line + "\n" + details
}
