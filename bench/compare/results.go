package compare

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"sluice/bench/load/fleet"
	"sluice/bench/process"
	"sluice/bench/report/chart"
	"sluice/bench/report/term"
	"sluice/bench/stats"
)

// Results is the saved form of a comparison.
type Results struct {
	Format int
	Began  time.Time
	Load   string `json:",omitempty"` // the settings that the rows' names do not show
	CPUs   int
	Go     string
	Runs   []Run
	Rows   []Run // for each row and server, the figures over all its runs
}

// Run is the outcome of a row on one server, in one pair.
type Run struct {
	Row, Server string
	Flags, Env  []string `json:",omitempty"`
	Figures     []Figure
	Error       string        `json:",omitempty"`
	Fleet       *fleet.Result `json:",omitempty"` // the whole result of the fleet workload
}

// Figure is a number by which runs are compared.
type Figure struct {
	Name  string
	Value float64

	// With calls, the value is their quantile. Otherwise pool, or by default the median, combines the runs.
	calls    *stats.Histogram
	quantile float64
	pool     func([]float64) float64
}

// Result has the runs of a row.
type Result struct {
	Row
	Runs []Run
	Err  error
}

// series is one figure of a server's runs.
type series struct {
	Figure // of the last run
	values []float64
	calls  []*stats.Histogram
}

func (r Result) series(server, name string) (s series) {
	for _, run := range r.Runs {
		for _, f := range run.Figures {
			if run.Server == server && f.Name == name {
				s = series{f, append(s.values, f.Value), append(s.calls, f.calls)}
			}
		}
	}
	return s
}

// Values returns a figure of each of a server's runs.
func (r Result) Values(server, name string) []float64 { return r.series(server, name).values }

// Value returns a figure over all of a server's runs, or NaN if none has it.
func (r Result) Value(server, name string) float64 {
	s := r.series(server, name)
	switch {
	case s.quantile > 0:
		var all stats.Histogram
		for _, calls := range s.calls {
			all.Add(calls)
		}
		return Milliseconds(&all, s.quantile)
	case s.pool != nil:
		return s.pool(s.values)
	}
	return stats.Median(s.values)
}

// Ratio divides one server's figure by another's. It is NaN unless both are above 0, and its interval is NaN if too
// few pairs have one.
func (r Result) Ratio(name, over, under string) stats.Ratio {
	a, b := r.series(over, name), r.series(under, name)
	dividend, divisor, pairs := r.Value(over, name), r.Value(under, name), min(len(a.values), len(b.values))
	ratio := stats.Ratio{Median: dividend / divisor, Low: math.NaN(), High: math.NaN()}
	switch {
	case min(dividend, divisor) <= 0:
		ratio.Median = math.NaN()
	case a.quantile == 0.99 && pairs >= stats.IntervalRoundsMin:
		ratio.Median, ratio.Low, ratio.High = stats.TailRatio(a.calls[:pairs], b.calls[:pairs])
	case a.quantile == 0 && a.pool == nil && pairs > 1:
		if paired := stats.PairedRatio(a.values, b.values); !math.IsInf(paired.High, 0) {
			ratio = paired
		}
	}
	return ratio
}

// names returns the figures that any run of the given servers has.
func (r Result) names(servers ...string) (names []string) {
	for _, run := range r.Runs {
		for _, f := range run.Figures {
			if slices.Contains(servers, run.Server) && !slices.Contains(names, f.Name) {
				names = append(names, f.Name)
			}
		}
	}
	return names
}

func (r Result) summaries() (all []Run) {
	for _, server := range r.Servers {
		summary := Run{Row: r.Name, Server: server.Name}
		for _, name := range r.names(server.Name) {
			summary.Figures = append(summary.Figures, Figure{Name: name, Value: r.Value(server.Name, name)})
		}
		all = append(all, summary)
	}
	return all
}

// Table has a line for each figure, with its value on each server and the first one's divided by the others'. By
// default, the servers are the row's. Those without a figure are left out.
func (r Result) Table(servers ...string) term.Table {
	if servers == nil {
		for _, server := range r.Servers {
			servers = append(servers, server.Name)
		}
	}
	servers = slices.DeleteFunc(servers, func(server string) bool { return r.names(server) == nil })
	names := r.names(servers...)
	if r.Figures != nil {
		names = slices.DeleteFunc(slices.Clone(r.Figures), func(name string) bool { return !slices.Contains(names, name) })
	}
	t := term.Table{Head: []string{"measure"}, Keys: 1}
	for _, name := range names {
		t.Rows = append(t.Rows, []string{name})
	}
	addColumn := func(head string, cell func(name string) string) {
		t.Head = append(t.Head, head)
		for i, name := range names {
			t.Rows[i] = append(t.Rows[i], cell(name))
		}
	}
	for i, server := range servers {
		addColumn(server, func(name string) string { return Number(r.Value(server, name)) })
		if i > 0 {
			addColumn(servers[0]+" / "+server, func(name string) string { return term.Ratio(r.Ratio(name, servers[0], server)) })
		}
	}
	return t
}

// Print writes the row's name, its Table of the given servers, and the reason if it is incomplete.
func (r Result) Print(out *term.Writer, servers ...string) {
	out.Linef("\n%s", strings.TrimSuffix(r.Name+": "+r.About, ": "))
	if t := r.Table(servers...); len(t.Rows) > 0 {
		out.Table(t)
	}
	if errors.Is(r.Err, process.ErrCannotDelay) {
		out.Linef("skipped: %v", r.Err)
	} else if r.Err != nil {
		out.Linef("unfinished after %s: %v", term.Count(len(r.Runs), "run"), r.Err)
	}
}

// Number formats a figure, and keeps every digit of a large count. NaN is a dash.
func Number(v float64) string {
	if v >= 100 {
		return fmt.Sprintf("%.0f", v)
	}
	return chart.Number(v)
}

// Milliseconds returns a quantile of some calls.
func Milliseconds(calls *stats.Histogram, q float64) float64 { return float64(calls.Quantile(q)) / 1e6 }
