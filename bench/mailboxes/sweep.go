package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"slices"
	"strings"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"sluice/bench/launch"
	"sluice/bench/internal/paired"
	"sluice/bench/load/puts"
	"sluice/bench/internal/scenario"
	"sluice/bench/stats"
	"sluice/runtime/settings"
	"sluice/server/cli/tune"
)

const (
	sizeStep = 8
	// A size beats its default if it gains gainMin in the median of new pairs of runs, and loses at most one pair. Chance
	// does that once in 585 tries, and so in fewer than one sweep in twenty.
	gainMin, pairs, candidatesMax = 1.05, 13, 4
)

// condition is a round trip and a load, under which the sweep tries every size.
type condition struct {
	rtt  time.Duration
	puts puts.Load
}

func conditions() (all []scenario.Scenario[condition]) {
	for _, ms := range []int{0, 2, 70} {
		rtt := time.Duration(ms) * time.Millisecond
		add := func(values string, bytes, inFlight int) {
			l := puts.Load{Connections: 9, InFlight: inFlight, ValueBytes: bytes, Duration: 350*time.Millisecond + 5*rtt}
			all = append(all, scenario.Scenario[condition]{Name: fmt.Sprintf("%dms-%s", ms, values), Load: condition{rtt, l}})
		}
		add("small", 256, 256)
		add("large", 8<<10, 64)
		if ms == 2 {
			add("crowd", 256, 1536) // more requests on each member than mailbox-propose holds
		}
	}
	return all
}

// sweptSettings returns every mailbox and batch limit, with the sizes to try in rising order: the smallest, and a step
// below and above the default. A limit that is off by default gets two small ones.
func sweptSettings() (all []scenario.Scenario[[]string]) {
	for spec := range settings.All() {
		if !spec.Tunable || !strings.HasPrefix(spec.Name, "mailbox-") && !strings.Contains(spec.Name, "batch-") {
			continue
		}
		usual, s := spec.DefaultNumber(), scenario.Scenario[[]string]{Name: spec.Name}
		low, high := spec.Bounds()
		sizes := []int64{low, usual / sizeStep, min(usual*sizeStep, high)}
		if spec.Name == "backend-batch-limit" {
			sizes[0] = 1 // its lower bound, 0, means the default
		} else if usual == 0 {
			sizes = []int64{1, sizeStep}
		}
		for _, n := range slices.Compact(sizes) {
			if n != usual {
				s.Load = append(s.Load, spec.Type.Format(n))
			}
		}
		all = append(all, s)
	}
	return all
}

// sweep tries the chosen settings under the chosen conditions. It saves the results after each condition, and
// continues from those that path already has.
func sweep(ctx context.Context, program, only, names, path string) error {
	chosen, errOnly := scenario.Select(conditions(), only, "condition")
	swept, errNames := scenario.Select(sweptSettings(), names, "setting")
	if err := errors.Join(errOnly, errNames); err != nil {
		return err
	}
	all, err := loadResults(path)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	for _, c := range chosen {
		i := slices.IndexFunc(all, func(r conditionResult) bool { return r.Name == c.Name })
		if i < 0 {
			i, all = len(all), append(all, conditionResult{Name: c.Name})
		}
		if err := c.Load.sweep(ctx, program, swept, &all[i]); err != nil {
			return fmt.Errorf("%s: %w", c.Name, err)
		}
		if err := errors.Join(all[i].print(os.Stdout), all.save(path)); err != nil {
			return err
		}
	}
	fmt.Println(all.verdict())
	return nil
}

// sweep completes r: it tries each size, and then repeats the most promising ones.
func (c condition) sweep(
	ctx context.Context, program string, swept []scenario.Scenario[[]string], r *conditionResult,
) (err error) {
	flags := []string{scenario.LargeQuota, "--commit-apply-gap=100000"} // the default would refuse part of a crowd
	cluster, err := scenario.Start(ctx, members.Config{
		Program: program, Count: 3, Flags: flags, RTT: c.rtt, Prefix: "sluice-mailboxes-",
	}, nil)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, cluster.Close()) }()
	tuner, err := tune.NewClient(tune.Target{Endpoints: cluster.URLs})
	if err != nil {
		return err
	}
	defer tuner.Close()
	all, err := tuner.Members(ctx)
	if err != nil {
		return err
	}
	t := &trials{name: r.Name, log: os.Stderr, measure: func(setting, size string) (result, error) {
		return c.measure(ctx, cluster, all, setting, size)
	}}
	return r.complete(os.Stdout, t, swept)
}

// complete makes the runs that r still lacks. After an error, it prints the results so far.
func (r *conditionResult) complete(out io.Writer, t *trials, swept []scenario.Scenario[[]string]) error {
	for range 3 { // to warm the members up
		t.run(swept[0].Name, settings.Default)
	}
	if r.Points == nil {
		r.screen(t, swept)
	}
	for i, p := range r.Points[:min(candidatesMax, len(r.Points))] {
		if p.Rate < gainMin || p.Failed > 0 || p.Verdict != "" {
			continue
		}
		p.confirm(func(size string) result { return t.run(p.Setting, size) })
		if t.err != nil {
			break
		}
		r.Points[i] = p
	}
	if t.err == nil || len(r.Points) == 0 {
		return t.err
	}
	unfinished := *r
	unfinished.Name += " (unfinished, and not saved)"
	return errors.Join(t.err, unfinished.print(out))
}

// screen runs each size once, between two runs of the defaults.
func (r *conditionResult) screen(t *trials, swept []scenario.Scenario[[]string]) {
	usual := []result{t.run(swept[0].Name, settings.Default)}
	var steps []float64
	for _, s := range swept {
		var runs []result
		for _, size := range s.Load {
			runs = append(runs, t.run(s.Name, size))
		}
		before, after := usual[len(usual)-1], t.run(s.Name, settings.Default)
		if t.err != nil {
			break
		}
		usual, steps = append(usual, after), append(steps, max(after.rate/before.rate, before.rate/after.rate)-1)
		for i, run := range runs {
			r.Points = append(r.Points, point{
				Setting: s.Name, Size: s.Load[i], Failed: run.failed, Rate: round(2 * run.rate / (before.rate + after.rate)),
				P99: round(2 * run.p99Millis / (before.p99Millis + after.p99Millis)),
			})
		}
	}
	r.Rate = round(stats.Median(scenario.Column(usual, func(r result) float64 { return r.rate })))
	r.P99Millis = round(stats.Median(scenario.Column(usual, func(r result) float64 { return r.p99Millis })))
	r.Noise = round(stats.Median(steps))
	slices.SortStableFunc(r.Points, func(a, b point) int { return cmp.Compare(b.Rate, a.Rate) })
}

// confirm repeats p in pairs with its default, while it can still win.
func (p *point) confirm(run func(size string) result) {
	var ratios []float64
	for _, order := range paired.Rounds(pairs, p.Size, settings.Default) {
		runs := map[string]result{order[0]: run(order[0]), order[1]: run(order[1])}
		ratio := runs[p.Size].rate / runs[settings.Default].rate
		ratios, p.Failed = append(ratios, ratio), p.Failed+runs[p.Size].failed
		p.Pairs, p.Gain = len(ratios), round(stats.Median(ratios))
		if ratio > 1 {
			p.Won++
		}
		if p.Pairs-p.Won > 1 {
			break
		}
	}
	p.Verdict = notConfirmed
	if p.Pairs-p.Won <= 1 && p.Gain >= gainMin && p.Failed == 0 {
		p.Verdict = wins
	}
}

// trials measures one size after another, and logs each run. After an error, it does nothing.
type trials struct {
	name    string // of the condition
	log     io.Writer
	measure func(setting, size string) (result, error)
	err     error
}

func (t *trials) run(setting, size string) (r result) {
	if t.err != nil {
		return r
	}
	if r, t.err = t.measure(setting, size); t.err == nil {
		logRun(t.log, t.name+" "+setting+"="+size, r)
	}
	return r
}

// measure runs the load with one size. It restores the default, and compacts so that every run starts with the same
// database.
func (c condition) measure(
	ctx context.Context, cluster *scenario.Cluster, all []*tune.Member, setting, size string,
) (r result, err error) {
	set := func(value string) error {
		for _, m := range all {
			if _, err := m.Change(ctx, map[string]string{setting: value}); err != nil {
				return err
			}
		}
		return nil
	}
	if err := set(size); err != nil {
		return r, err
	}
	if r, err = putLoad(c.puts)(ctx, cluster.URLs); err != nil {
		return r, err
	}
	if err := set(settings.Default); err != nil {
		return r, err
	}
	last, err := cluster.Client.Put(ctx, "last", "")
	if err == nil {
		_, err = cluster.Client.Compact(ctx, last.Header.Revision, clientv3.WithCompactPhysical())
	}
	return r, err
}
