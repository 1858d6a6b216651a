package faults

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"sync"

	"golang.org/x/sync/errgroup"

	"sluice/bench/compare"
	"sluice/bench/compare/faults/network"
	"sluice/bench/launch/machine"
)

// Side is one of the clusters that a row compares.
type Side string

// The sides of a comparison.
const (
	Sluice   Side = "sluice"
	Etcd     Side = "etcd"
	Baseline Side = "baseline" // Sluice without the fault
	Untraced Side = "untraced" // Sluice without the analysis of slow requests, only under a CPU limit
)

// References returns the sides that Sluice can be compared with.
func References() []Side { return []Side{Etcd, Baseline, Untraced} }

// Comparison holds the results of one row.
type Comparison struct {
	Row Row
	// Err joins the errors of the runs that could not be carried out.
	Err error

	results map[Side]Result
}

// Plan says how to run rows.
type Plan struct {
	Sluice, Etcd    string // programs
	Beside          []Side
	Count, Parallel int
	Members         int
	Host            machine.Host
	Dir, Logs       string // for temporary files, and for the members' logs
}

// Lacks returns why this machine cannot run a row, or nil.
func (p Plan) Lacks(r Row) error {
	_, err := exec.LookPath("nsenter")
	if err != nil || p.Host.Syncs != nil {
		return errors.Join(err, p.Host.Syncs)
	}
	probe, err := network.New(0)
	if err != nil {
		return err
	}
	probe.Close()
	group, err := machine.NewCPUCgroup(r.millicores)
	if err != nil {
		return err
	}
	return group.Remove()
}

// job is one run, and the comparisons that use its result.
type job struct {
	row        Row
	side       Side
	repetition int
	users      []int
}

// jobs lists the runs. The sides of a row alternate, so that they meet the same conditions.
func (p Plan) jobs(rows []Row) (jobs []*job) {
	baselines := map[load]*job{}
	for i, r := range rows {
		for repetition := range p.Count {
			jobs = append(jobs, &job{r, Sluice, repetition, []int{i}})
			if slices.Contains(p.Beside, Untraced) && r.millicores > 0 {
				jobs = append(jobs, &job{r, Untraced, repetition, []int{i}})
			}
			if slices.Contains(p.Beside, Etcd) {
				jobs = append(jobs, &job{r, Etcd, repetition, []int{i}})
			}
		}
		if !slices.Contains(p.Beside, Baseline) {
			continue
		}
		if baselines[r.load] == nil {
			baselines[r.load] = &job{row: r.baseline(), side: Baseline}
			jobs = append(jobs, baselines[r.load])
		}
		baselines[r.load].users = append(baselines[r.load].users, i)
	}
	return jobs
}

// Run runs the rows until ctx ends, and calls progress with a line for each run.
func (p Plan) Run(ctx context.Context, rows []Row, progress func(line string)) []Comparison {
	comparisons := make([]Comparison, len(rows))
	for i, r := range rows {
		comparisons[i] = Comparison{Row: r, results: map[Side]Result{}}
	}
	var mu sync.Mutex // guards comparisons and progress
	var running errgroup.Group
	running.SetLimit(p.Parallel)
	for _, j := range p.jobs(rows) {
		running.Go(func() error {
			result, err := p.runJob(ctx, j)
			if ctx.Err() != nil {
				return nil
			}
			mu.Lock()
			defer mu.Unlock()
			for _, i := range j.users {
				comparisons[i].add(j.side, result, err)
			}
			progress(describeRun(j, result, err))
			return nil
		})
	}
	_ = running.Wait() // the errors are in the comparisons
	return comparisons
}

func (c *Comparison) add(s Side, r Result, err error) {
	if err != nil {
		c.Err = errors.Join(c.Err, fmt.Errorf("%s: %w", s, err))
		return
	}
	pooled := c.results[s]
	pooled.add(r)
	c.results[s] = pooled
}

func (p Plan) runJob(ctx context.Context, j *job) (result Result, err error) {
	s := setup{row: j.row, side: j.side, program: p.Sluice, members: p.Members, host: p.Host}
	if j.side == Etcd {
		s.program = p.Etcd
	}
	s.logs = filepath.Join(p.Logs, j.row.Name, fmt.Sprint(j.side, "-", j.repetition+1))
	err = compare.Play(ctx, func(script *compare.Script) {
		script.Check(ctx.Err())
		script.Check(os.MkdirAll(s.logs, 0o755))
		s.dir = tempDir(script, p.Dir)
		result = (&run{cluster: cluster{Script: script}, row: j.row}).measure(s)
	})
	return result, err
}

// tempDir creates a directory that lasts until the script ends.
func tempDir(s *compare.Script, parent string) string {
	dir, err := os.MkdirTemp(parent, "sluice-faults-")
	s.Check(err)
	s.Cleanup(func() error { return os.RemoveAll(dir) })
	return dir
}
