// Package workloads runs every workload on Sluice and on etcd, and prints the ratios.
//
//	go run ./bench compare                               # every workload, in over an hour
//	go run ./bench compare --quick                       # in five minutes
//	go run ./bench compare --headline                    # throughput at saturation with etcd's Go client
//	go run ./bench compare --only connections --rtt 70ms # throughput between regions
//	go run ./bench compare --alone --only put --cpuprofile FILE
//
// # Output
//
// The stock client is etcd's. The lean one costs a tenth of the CPU time, and shows what the server can do. 8x64 means
// 64 requests on 8 connections. Disk bytes leave out the zeros that Sluice writes ahead of its log.
//
// --details shows every metric. There, ratios of CPU and allocations are etcd's value over Sluice's. A failed call
// fails its case, which is shown with the error.
package workloads

import (
	"context"
	"errors"
	"fmt"
	"os"
	goruntime "runtime"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"sluice/bench/command/host"
	workload "sluice/bench/compare/rows"
	"sluice/bench/process"
	"sluice/bench/programs"
	"sluice/bench/report/saved"
	"sluice/bench/stats"
	"sluice/internal/sleep"
)

// comparison is a run of the compare command.
type comparison struct {
	compareOptions
	ours, theirs workload.Program
	results      Results
	profiler     process.Profiler // of Sluice
}

// Run is the compare command.
func Run(ctx context.Context, h host.Host, args []string) error {
	o, err := parseCompare(h, args)
	if err != nil {
		return err
	}
	return runCompare(ctx, o)
}

func runCompare(ctx context.Context, o compareOptions) (err error) {
	c := &comparison{compareOptions: o, results: describe(o)}
	defer c.Progress.Clear()
	if err := saved.CheckWritable(o.against, "", o.report, o.profile); err != nil {
		return err
	}
	before, err := load(o.against)
	if err != nil {
		return err
	}
	dir, err := os.MkdirTemp(o.Dir, "sluice-compare-")
	if err != nil {
		return fmt.Errorf("create a data directory: %w", err)
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	if err := c.findPrograms(dir); err != nil {
		return err
	}
	if err := c.families(ctx, dir); err != nil {
		return err
	}
	if len(c.results.Cells) == 0 {
		return errors.New("no case matches --only and --match")
	}
	if o.profile != "" {
		if err := c.profiler.WriteFile(o.profile); err != nil {
			return err
		}
	}
	if before != nil {
		printAgainst(c.Out, *before, c.results)
	}
	c.results.printRatios(c.Out)
	return errors.Join(c.Out.Err(), c.results.drawing().Store(o.report), c.results.failures())
}

// findPrograms finds or builds the two servers.
func (c *comparison) findPrograms(dir string) (err error) {
	if !c.Alone {
		tools, err := programs.Oracle()
		if err != nil {
			return err
		}
		c.theirs = workload.Program{Name: "etcd", Path: tools.Etcd, Flags: c.EtcdFlags, Env: c.etcdEnv}
	}
	c.ours = workload.Program{Name: "sluice", Flags: c.SluiceFlags, Env: c.sluiceEnv}
	c.ours.Path, err = c.Program()
	return err
}

// describe is the head of the results.
func describe(o compareOptions) Results {
	return Results{
		Format: saved.Format, Began: time.Now().UTC(), Quick: o.quick, Pairs: o.pairs, Settings: o.settings,
		CPUs: goruntime.NumCPU(), Go: goruntime.Version(),
		SluiceFlags: o.SluiceFlags, SluiceEnv: o.sluiceEnv, EtcdFlags: o.EtcdFlags, EtcdEnv: o.etcdEnv,
	}
}

// families runs what was asked for, prints each family's tables and saves all samples after it.
func (c *comparison) families(ctx context.Context, dir string) error {
	for _, family := range workload.All(c.settings) {
		named := slices.Contains(c.only, family.ID)
		if len(c.only) > 0 && !named || c.quick && family.Asked && !named {
			continue
		}
		first := len(c.results.Cells)
		for _, group := range family.Groups {
			group.Cells = slices.DeleteFunc(group.Cells, func(cell workload.Cell) bool { return !c.selects(family, cell) })
			if len(group.Cells) == 0 {
				continue
			}
			err := c.group(ctx, dir, family, group)
			if ctx.Err() != nil {
				return ctx.Err()
			}
			if err != nil {
				return fmt.Errorf("%s: %w", nameOf(family.ID), err)
			}
		}
		c.Progress.Clear()
		if cells := c.results.Cells[first:]; len(cells) > 0 {
			printWorkload(c.Out, cells, c.details)
		}
		if err := errors.Join(c.Out.Err(), c.results.store(c.JSON)); err != nil {
			return err
		}
	}
	return nil
}

// databaseBytesMax is when members start anew before the next cell, far from the default quota.
const databaseBytesMax = 800 << 20

// group starts both members and runs all cells of a group. What fails in a cell is kept with it; the members
// then start anew.
func (c *comparison) group(ctx context.Context, dir string, family workload.Family, g workload.Group) error {
	c.Progress.Showf("%s: start and fill", nameOf(family.ID))
	members := []*workload.Member{nil, nil}
	for i, p := range []workload.Program{c.ours, c.theirs} {
		if p.Path == "" {
			members = members[:1]
			break
		}
		g.RTT = c.settings.RTT
		m, err := workload.Start(ctx, p, dir, g)
		if errors.Is(err, process.ErrCannotDelay) {
			for _, cell := range g.Cells {
				c.results.Cells = append(c.results.Cells, CellResult{
					Family: family.ID, Title: family.Title, Cell: cell.Name, Op: cell.Op, Main: cell.Main,
					Skipped: err.Error(),
				})
			}
			return nil
		}
		if err != nil {
			return err
		}
		defer m.Close()
		members[i] = m
	}
	warm := false
	for i, cell := range g.Cells {
		for _, m := range members {
			if i > 0 && m.DatabaseBytes() > databaseBytesMax {
				if err := m.Reset(ctx); err != nil {
					return err
				}
			}
		}
		r := CellResult{
			Family: family.ID, Title: family.Title, Cell: cell.Name, Op: cell.Op, Main: cell.Main,
		}
		err := c.cell(ctx, cell, members, &r, !warm && !cell.Alone)
		warm = warm || !cell.Alone
		if ctx.Err() != nil {
			return ctx.Err()
		}
		if err != nil {
			r.Error = err.Error()
			for _, m := range members {
				if gone, log := m.Gone(); gone {
					r.Error += fmt.Sprintf(" (%s has ended: %s)", m.Name, log[max(0, len(log)-1000):])
				}
			}
			for _, m := range members {
				if err := m.Reset(ctx); err != nil {
					return err
				}
			}
		}
		c.results.Cells = append(c.results.Cells, r)
	}
	return nil
}

// cell runs one cell in ABBA order: what drifts over time then meets both members alike.
func (c *comparison) cell(
	ctx context.Context, cell workload.Cell, members []*workload.Member, r *CellResult, warm bool,
) error {
	if cell.Prepare != nil {
		c.Progress.Showf("%s: prepare: %s", nameOf(r.Family), cell.Name)
		if err := cell.Prepare(ctx, members[len(members)-1]); err != nil {
			return err
		}
	}
	pairs := c.pairs
	if cell.Alone {
		pairs = c.pairsAlone
	}
	if warm {
		c.Progress.Showf("%s: warm up: %s", nameOf(r.Family), cell.Name)
		for _, m := range members {
			if _, err := cell.Run(ctx, m); err != nil {
				return fmt.Errorf("%s: %w", m.Name, err)
			}
		}
	}
	for pair, order := range stats.Rounds(pairs, members...) {
		for _, m := range order {
			c.Progress.Showf("%s: pair %d of %d, %s: %s", nameOf(r.Family), pair+1, pairs, m.Name, cell.Name)
			if err := c.settle(ctx); err != nil {
				return err
			}
			sample, err := c.run(ctx, cell, m, m == members[0])
			if err != nil {
				return fmt.Errorf("%s: %w", m.Name, err)
			}
			if m == members[0] {
				r.Sluice = append(r.Sluice, sample)
			} else {
				r.Etcd = append(r.Etcd, sample)
			}
		}
	}
	return nil
}

// run is one run of the cell, profiled if that is asked for and the member is ours.
func (c *comparison) run(
	ctx context.Context, cell workload.Cell, m *workload.Member, ours bool,
) (workload.Sample, error) {
	if c.profile == "" || !ours || cell.Alone {
		return cell.Run(ctx, m)
	}
	end := m.Profile(ctx, &c.profiler)
	sample, err := cell.Run(ctx, m)
	return sample, errors.Join(err, end())
}

// settle lets the disk finish what the last run has left.
func (c *comparison) settle(ctx context.Context) error {
	unix.Sync()
	pause := 200 * time.Millisecond
	if c.quick {
		pause = 50 * time.Millisecond
	}
	return sleep.OrError(ctx, pause)
}
