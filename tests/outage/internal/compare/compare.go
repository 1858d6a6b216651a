// Package compare runs scenarios on Sluice and on etcd, confirms findings, and reports the results.
package compare

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"golang.org/x/sync/errgroup"

	"sluice/tests/outage/internal/schedule"
	"sluice/tests/outage/internal/verdict"
)

// Server runs scenarios on one program.
type Server struct {
	Name   string
	Digest string // of the program
	// Run writes its logs to the given directory. A rerun waits longer.
	Run func(ctx context.Context, s schedule.Scenario, logs string, rerun bool) (verdict.Outcome, error)
}

// Comparison is the configuration of a set of runs.
type Comparison struct {
	Sluice, Etcd Server
	Store        *Store
	Parallel     int
	Logs         string // gets a directory for each scenario that had a finding or an error

	running chan struct{} // one element for each cluster
}

// Result is the comparison of one scenario. After a rerun, the outcomes are those of the rerun.
type Result struct {
	Scenario     schedule.Scenario
	Sluice, Etcd verdict.Outcome
	Rerun        bool
	Findings     []verdict.Finding // seen in both runs
	Unconfirmed  []verdict.Finding // seen in one run only
	Err          error             // the scenario could not be carried out
}

// Run compares the scenarios, and calls report for each result, one at a time. If ctx ends, it returns the results
// that are complete.
func (c Comparison) Run(ctx context.Context, scenarios []schedule.Scenario, report func(Result)) (results []Result) {
	for _, weight := range []schedule.Weight{schedule.Light, schedule.Half, schedule.Whole} {
		other := func(s schedule.Scenario) bool { return s.Weight() != weight }
		batch := slices.DeleteFunc(slices.Clone(scenarios), other)
		atOnce, clusters := c.Parallel, c.Parallel
		switch weight {
		case schedule.Half:
			atOnce, clusters = 1, min(2, c.Parallel)
		case schedule.Whole:
			atOnce, clusters = 1, 1
		}
		c.running = make(chan struct{}, clusters)
		results = append(results, c.runBatch(ctx, batch, atOnce, report)...)
	}
	return results
}

// runBatch compares up to atOnce scenarios at a time.
func (c Comparison) runBatch(
	ctx context.Context, scenarios []schedule.Scenario, atOnce int, report func(Result),
) (results []Result) {
	var mu, bursting sync.Mutex
	var group errgroup.Group
	group.SetLimit(atOnce)
	// Mixing the scenarios keeps the expensive ones from running together.
	for _, i := range rand.New(rand.NewPCG(0, 0)).Perm(len(scenarios)) {
		group.Go(func() error {
			if slices.ContainsFunc(scenarios[i].Events, isBurst) {
				bursting.Lock() // several bursts at once would overload a small machine
				defer bursting.Unlock()
			}
			if r := c.compare(ctx, scenarios[i]); r.Err == nil || ctx.Err() == nil {
				mu.Lock()
				defer mu.Unlock()
				results = append(results, r)
				report(r)
			}
			return nil
		})
	}
	_ = group.Wait() // errors are part of the results
	return results
}

func isBurst(e schedule.Event) bool { return e.Fault == schedule.Burst }

// compare runs both servers, and both again if there is a finding, since a busy machine can cause one.
func (c Comparison) compare(ctx context.Context, s schedule.Scenario) Result {
	logs := filepath.Join(c.Logs, strings.ReplaceAll(s.Name(), "/", "_"))
	first := c.runBoth(ctx, s, logs, false)
	if first.Err != nil {
		return first
	}
	if len(first.Findings) == 0 {
		first.Err = os.RemoveAll(logs)
		return first
	}
	r := c.runBoth(ctx, s, logs, true)
	if confirmed := verdict.Confirmed(first.Findings, r.Findings); len(confirmed) > 0 {
		r.Findings = confirmed
	} else {
		r.Findings, r.Unconfirmed = nil, append(first.Findings, r.Findings...)
	}
	return r
}

func (c Comparison) runBoth(ctx context.Context, s schedule.Scenario, logs string, rerun bool) Result {
	r := Result{Scenario: s, Rerun: rerun}
	var sluiceErr, etcdErr error
	var both sync.WaitGroup // side by side, they meet the same load on the machine
	both.Go(func() { r.Sluice, sluiceErr = c.runOne(ctx, c.Sluice, s, logs, rerun) })
	both.Go(func() { r.Etcd, etcdErr = c.runOne(ctx, c.Etcd, s, logs, rerun) })
	both.Wait()
	if r.Err = errors.Join(sluiceErr, etcdErr); r.Err == nil {
		r.Findings = verdict.Judge(r.Sluice, r.Etcd)
	}
	return r
}

// runOne returns the stored outcome if there is one. A run that could not be carried out is tried once more.
func (c Comparison) runOne(
	ctx context.Context, server Server, s schedule.Scenario, logs string, rerun bool,
) (verdict.Outcome, error) {
	k := key{s.Name(), server.Name, server.Digest, rerun}
	if o, ok := c.Store.get(k); ok {
		return o, nil
	}
	logs = filepath.Join(logs, server.Name)
	if rerun {
		logs += "-rerun"
	}
	c.running <- struct{}{}
	defer func() { <-c.running }()
	var failures error
	for range 2 {
		if ctx.Err() != nil {
			return verdict.Outcome{}, ctx.Err()
		}
		o, err := server.Run(ctx, s, logs, rerun)
		if err == nil {
			return o, c.Store.put(k, o)
		}
		failures = errors.Join(failures, err)
	}
	return verdict.Outcome{}, fmt.Errorf("%s: %w", server.Name, failures)
}
