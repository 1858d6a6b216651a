package compare

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"sluice/bench/launch"
	"sluice/bench/load/loop"
	"sluice/bench/process"
	"sluice/bench/report/saved"
	"sluice/bench/stats"
)

// Row is one benchmark.
type Row struct {
	Name, About string
	Cluster     *Cluster     // nil if the script starts its own
	Script      func(*Trial) // one run on one server
	Figures     []string     // those that the table shows, in order; by default all

	Servers []launch.Server // by default those of the command line
	Pairs   int             // by default --pairs
	// Order, if set, can change which servers run in the next pair, and in what order. With none, the row ends.
	Order func(sofar Result, usual []launch.Server) []launch.Server

	// Calibrate, if set, runs first, on the last server. With Warm, each server then has a run that does not count.
	Calibrate func(*Trial)
	Warm      bool
	Stepwise  bool // a run that fails keeps the figures that it has added
}

// Cluster describes the members that each server gets.
type Cluster struct {
	Members        int
	Flags          []string // the server's own flags override them
	RTT, SyncDelay time.Duration
	Prepare        func(launch.Server, *launch.Cluster) error // if set, adjusts the members before they start
	Fill           func(*Trial)                               // if set, runs after they have started

	// Kept makes the members of all servers run side by side, for as long as consecutive rows have this cluster.
	// Otherwise each run has new ones.
	Kept bool
	// DatabaseBytesMax, unless 0, is the size above which kept members are replaced before the next row.
	DatabaseBytesMax int64
}

// Compare measures the rows, and prints the table of each.
func (c *Comparison) Compare(rows ...Row) {
	for _, row := range rows {
		c.Measure(row).Print(c.Out)
	}
}

// Measure runs a row in pairs. It also returns if the row fails or is interrupted; the next call then ends an
// interrupted command.
func (c *Comparison) Measure(row Row) Result {
	c.Check(cmp.Or(context.Cause(c), c.Out.Err()))
	defer c.Progress.Clear()
	if row.Servers == nil {
		row.Servers = c.Servers()
	}
	r := Result{Row: row}
	c.Progress.Showf("%s: prepare", row.Name)
	r.Err = c.prepare(row)
	for pair, order := range stats.Rounds(cmp.Or(row.Pairs, c.Pairs), row.Servers...) {
		if row.Order != nil {
			order = row.Order(r, order)
		}
		if r.Err != nil || len(order) == 0 {
			break
		}
		c.runPair(&r, pair, order)
	}
	if r.Err != nil {
		c.Check(c.stopKept())
		if c.Err() == nil && !errors.Is(r.Err, process.ErrCannotDelay) {
			c.Fail(fmt.Errorf("%s: %w", row.Name, r.Err))
		}
	}
	c.Results.Rows = append(c.Results.Rows, r.summaries()...)
	c.Check(saved.Write(c.JSON, &c.Results))
	return r
}

// prepare starts the kept clusters, and makes the runs that do not count.
func (c *Comparison) prepare(row Row) (err error) {
	if row.Cluster != c.keptFor {
		err, c.keptFor = c.stopKept(), row.Cluster
		c.Cleanup(c.stopKept) // before the cleanups of what these members use
	}
	once := func(server launch.Server, script func(*Trial)) {
		if err == nil {
			_, err = c.run(row, server, -1, script)
		}
	}
	if row.Cluster != nil && row.Cluster.Kept {
		for _, server := range row.Servers {
			kept, limit := c.kept[server.Name], row.Cluster.DatabaseBytesMax
			if kept != nil && limit > 0 && kept.FirstLeader.DatabaseBytes() > limit {
				err = errors.Join(err, kept.Stop())
				delete(c.kept, server.Name)
			}
			once(server, func(*Trial) {})
		}
	}
	if row.Calibrate != nil {
		once(row.Servers[len(row.Servers)-1], row.Calibrate)
	}
	if row.Warm {
		for _, server := range row.Servers {
			once(server, row.Script)
		}
	}
	return err
}

func (c *Comparison) stopKept() (err error) {
	for _, cluster := range c.kept {
		err = errors.Join(err, cluster.Stop())
	}
	clear(c.kept)
	return err
}

// runPair gives each server one run, and saves it.
func (c *Comparison) runPair(r *Result, pair int, order []launch.Server) {
	atOnce := 1
	if c.Together {
		atOnce = len(order)
	}
	var mu sync.Mutex // guards r, c.Results and c.Progress
	err := loop.Parallel(c, atOnce, len(order), func(_ context.Context, i int) error {
		mu.Lock()
		c.Progress.Showf("run %d on %s: %s", pair+1, order[i].Name, r.Name)
		mu.Unlock()
		run, err := c.run(r.Row, order[i], pair, r.Script)
		mu.Lock()
		defer mu.Unlock()
		r.Runs, r.Err, c.Results.Runs = append(r.Runs, run), errors.Join(r.Err, err), append(c.Results.Runs, run)
		return saved.Write(c.JSON, &c.Results)
	})
	r.Err = cmp.Or(err, r.Err)
}

// run plays a script on a server's cluster, which it starts unless that is kept and running.
func (c *Comparison) run(row Row, server launch.Server, pair int, script func(*Trial)) (Run, error) {
	run := Run{Row: row.Name, Server: server.Name, Flags: server.Flags, Env: server.Env}
	t := Trial{Server: server, Pair: pair, Run: &run, comparison: c}
	err := t.play(c, func(t *Trial) {
		if kept := c.kept[server.Name]; kept != nil {
			t.use(kept)
		} else if row.Cluster != nil {
			t.Start(row.Cluster)
		}
		script(t)
	})
	if err != nil {
		run.Error, err = err.Error(), fmt.Errorf("%s: %w", server.Name, err)
		if !row.Stepwise {
			run.Figures = nil
		}
	}
	return run, err
}
