package main

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"math"
	"os"
	"slices"
	"strings"

	"sluice/bench/report/chart"
	"sluice/bench/internal/scenario"
	"sluice/bench/stats"
	"sluice/runtime/settings"
)

// The verdicts on a size that was repeated.
const wins, notConfirmed = "beats the default", "not confirmed"

// point is one size. Rate and P99 are from one run, as ratios to the defaults' runs before and after it.
type point struct {
	Setting, Size string
	Rate, P99     float64
	Failed        int     `json:",omitempty"` // requests
	Pairs, Won    int     `json:",omitempty"` // of repeated runs
	Gain          float64 `json:",omitempty"` // the median ratio of their throughputs
	Verdict       string  `json:",omitempty"`
}

// conditionResult has the defaults' medians, and the points from the fastest to the slowest.
type conditionResult struct {
	Name            string
	Rate, P99Millis float64
	Noise           float64 // the median change in throughput between two runs of the defaults
	Points          []point
}

type sweepResults []conditionResult

func round(x float64) float64 { return math.Round(x*100) / 100 }

// print lists the sizes that were repeated, that failed requests, or that lost more than the noise explains.
func (c conditionResult) print(w io.Writer) error {
	out := scenario.Report{Out: w, Widths: []int{-32, 10, 6, 6, -1}}
	out.Linef("\n%s: the defaults reach %.0f puts/s with a p99 of %.0f ms; runs differ by %.0f%%",
		c.Name, c.Rate, c.P99Millis, 100*c.Noise)
	out.Row("size", "throughput", "p99", "failed", "when repeated")
	for _, p := range c.Points {
		if p.Verdict != "" {
			p.Verdict += fmt.Sprintf(" (%.2f, faster in %d of %d pairs)", p.Gain, p.Won, p.Pairs)
		}
		if p.Verdict != "" || p.Failed > 0 || p.Rate*max(gainMin, 1+3*c.Noise) < 1 {
			out.Row(p.Setting+"="+p.Size, fmt.Sprint(p.Rate), fmt.Sprint(p.P99), fmt.Sprint(p.Failed), p.Verdict)
		}
	}
	return out.Err
}

// verdict says which defaults lose.
func (all sweepResults) verdict() (text string) {
	for _, c := range all {
		for _, p := range c.Points {
			if p.Verdict == wins {
				text += fmt.Sprintf("\n%s: %s=%s %s (%.2f)", c.Name, p.Setting, p.Size, p.Verdict, p.Gain)
			}
		}
	}
	return cmp.Or(text, "\nNo repeated size beats its default.")
}

func loadResults(path string) (all sweepResults, err error) {
	data, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	if err := json.Unmarshal(data, &all); err != nil {
		return nil, fmt.Errorf("read %s: %w", path, err)
	}
	return all, nil
}

func (all sweepResults) save(path string) error {
	data, err := json.Marshal(all)
	if err != nil {
		return err
	}
	return os.WriteFile(path, append(bytes.ReplaceAll(data, []byte(`{"`), []byte("\n{\"")), '\n'), 0o644)
}

// curve returns the medians over the conditions for a mailbox, in percent of the default's, at the picture's sizes.
func (all sweepResults) curve(name string, of func(point) float64) chart.Series {
	spec, s := settings.MustLookup(name), chart.Series{Name: name}
	usual := spec.DefaultNumber()
	for _, size := range []int64{1, usual / sizeStep, usual, usual * sizeStep} {
		var values []float64
		for _, c := range all {
			for _, p := range c.Points {
				if p.Setting == name && p.Size == spec.Type.Format(size) {
					values = append(values, 100*of(p))
				}
			}
		}
		if size == usual {
			values = []float64{100}
		}
		s.Y = append(s.Y, stats.Median(values))
	}
	return s
}

// draw pictures the saved results of the four mailboxes that lose the most throughput at their smallest.
func draw(results, picture string) error {
	all, err := loadResults(results)
	if err != nil {
		return err
	}
	rates := chart.Lines{
		Title: "Throughput", Unit: "% of the default's", XTitle: "Mailbox size",
		X: []string{"1", fmt.Sprint("Default ÷ ", sizeStep), "Default", fmt.Sprint("Default × ", sizeStep)},
	}
	tails := rates
	tails.Title = "p99 latency"
	for _, s := range sweptSettings() {
		if c := all.curve(s.Name, func(p point) float64 { return p.Rate }); strings.HasPrefix(s.Name, "mailbox-") &&
			!math.IsNaN(c.Y[0]) {
			rates.Series = append(rates.Series, c)
		}
	}
	if len(rates.Series) == 0 {
		return fmt.Errorf("%s has no results for a mailbox", results)
	}
	slices.SortStableFunc(rates.Series, func(a, b chart.Series) int { return cmp.Compare(a.Y[0], b.Y[0]) })
	rates.Series = rates.Series[:min(4, len(rates.Series))]
	for _, s := range rates.Series {
		tails.Series = append(tails.Series, all.curve(s.Name, func(p point) float64 { return p.P99 }))
	}
	var svg bytes.Buffer
	if err := chart.SVG(&svg, "Throughput and p99 latency against mailbox size", rates, tails); err != nil {
		return err
	}
	return os.WriteFile(picture, svg.Bytes(), 0o644)
}
