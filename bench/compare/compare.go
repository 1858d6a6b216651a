// Package compare compares Sluice with etcd under the loads of large clusters. Only the bench program has these
// commands; the sluice program does not link them.
package compare

import (
	"context"
	"errors"
	"fmt"
	goruntime "runtime"
	"slices"
	"strings"
	"time"

	"sluice/bench/command/flags"
	"sluice/bench/command/host"
	"sluice/bench/launch"
	"sluice/bench/load/fleet"
	"sluice/bench/report/chart"
	"sluice/bench/report/saved"
	"sluice/bench/report/term"
	"sluice/bench/stats"
)

// requestTimeout is the default of sluice bench.
const requestTimeout = 30 * time.Second

// Compare runs the comparison that its first argument names.
func Compare(ctx context.Context, h host.Host, args []string) error {
	switch c := (&comparison{Host: h}); args[0] {
	case "fleet":
		return c.fleet(ctx, args[1:])
	case "latency":
		return c.latency(ctx, args[1:])
	case "tracing":
		return c.tracing(ctx, args[1:])
	case "store":
		return c.store(ctx, args[1:])
	case "lifecycle":
		return c.lifecycle(ctx, args[1:])
	case "idle":
		return c.idle(ctx, args[1:])
	}
	return fmt.Errorf("unknown comparison %q: choose from fleet, latency, lifecycle, idle, store, tracing, "+
		"or give only flags", args[0])
}

// comparison is what the commands share.
type comparison struct {
	host.Host
	pairs                  int
	alone                  bool
	dir, save              string
	sluiceFlags, etcdFlags []string

	out      *term.Writer
	progress *term.Progress
	results  results
	volumes  fleet.Volumes // nil without --volume
}

// results is the saved form of a comparison.
type results struct {
	Format int
	Began  time.Time
	Load   string
	CPUs   int
	Runs   []run
}

func newResults(load string) results {
	return results{Format: saved.Format, Began: time.Now().UTC(), Load: load, CPUs: goruntime.NumCPU()}
}

// run is one server's outcome in one pair.
type run struct {
	Server  string
	Flags   []string `json:",omitempty"`
	Figures []fleet.Figure
	Fleet   *fleet.Result `json:",omitempty"`
}

// parse adds the shared flags to f, and reads the command line.
func (c *comparison) parse(f *flags.Set, args []string) error {
	f.IntVar(&c.pairs, "pairs", 1, "`number` of runs on each server, in alternating order")
	f.BoolVar(&c.alone, "alone", false, "measure only Sluice")
	f.StringVar(&c.dir, "dir", "", "create the temporary data directories in this `directory`")
	f.StringVar(&c.save, "json", "", "save the results to this `file` after each run")
	etcdFlags := f.String("etcd-flags", "", "space-separated `flags` for etcd")
	sluiceFlags := f.Member()
	if err := f.Read(args, c.Stdout); err != nil {
		return err
	}
	if c.pairs < 1 {
		return errors.New("--pairs must be at least 1")
	}
	c.sluiceFlags, c.etcdFlags = sluiceFlags(), strings.Fields(*etcdFlags)
	c.out, c.progress = term.NewWriter(c.Stdout), term.NewProgress(c.Stderr)
	return nil
}

// servers returns Sluice and, without --alone, etcd.
func (c *comparison) servers() ([]launch.Server, error) {
	servers, err := launch.Servers(c.Host, c.sluiceFlags, c.alone)
	if err == nil && !c.alone {
		servers[1].Flags = c.etcdFlags
	}
	return servers, err
}

// each measures the servers in pairs, and prints the ratios. After a run that failed, the others still take place.
func (c *comparison) each(ctx context.Context, load string, measure func(launch.Server) (run, error)) error {
	servers, err := c.servers()
	if err != nil {
		return err
	}
	c.results = newResults(load)
	c.out.Linef("%s", load)
	for pair, order := range stats.Rounds(c.pairs, servers...) {
		for _, server := range order {
			c.out.Linef("\n%s, run %d of %d", server.Name, pair+1, c.pairs)
			r, runErr := measure(server)
			c.progress.Clear()
			if ctx.Err() != nil {
				return ctx.Err()
			}
			if runErr != nil {
				err = errors.Join(err, fmt.Errorf("%s: %w", server.Name, runErr))
				continue
			}
			r.Server, r.Flags = server.Name, server.Flags
			c.results.Runs = append(c.results.Runs, r)
			err = errors.Join(err, saved.Write(c.save, &c.results))
		}
	}
	if len(c.results.Runs) > 0 {
		c.out.Linef("\n%s; medians of %s\n", load, term.Count(c.pairs, "run"))
		c.out.Table(ratios(c.results.Runs))
	}
	return errors.Join(err, c.out.Err())
}

// ratios has a row for each figure: the median of each server, and Sluice's divided by etcd's.
func ratios(runs []run) term.Table {
	t := term.Table{Head: []string{"measure", "Sluice", "etcd", "Sluice / etcd"}, Keys: 1}
	for i, figure := range runs[0].Figures {
		row, medians := []string{figure.Name, "-", "-", "-"}, []float64{0, 0}
		for side, server := range t.Head[1:3] {
			var values []float64
			for _, r := range runs {
				if r.Server == server {
					values = append(values, r.Figures[i].Value)
				}
			}
			if len(values) > 0 {
				medians[side] = stats.Median(values)
				row[1+side] = number(medians[side])
			}
		}
		if !slices.Contains(medians, 0) {
			row[3] = fmt.Sprintf("%.2f", medians[0]/medians[1])
		}
		t.Rows = append(t.Rows, row)
	}
	return t
}

// number keeps every digit of a large count.
func number(v float64) string {
	if v >= 100 {
		return fmt.Sprintf("%.0f", v)
	}
	return chart.Number(v)
}
