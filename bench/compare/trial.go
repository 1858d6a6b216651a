package compare

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"sluice/bench/launch"
	"sluice/bench/process"
	"sluice/bench/stats"
)

// Trial is one run of a row on one server.
type Trial struct {
	*Script
	Server  launch.Server
	Pair    int // from 0; -1 if the run does not count
	Run     *Run
	Cluster *launch.Cluster
	// Targets are the members over which clients spread their connections: at first all, beginning with the leader.
	Targets []*process.Daemon

	comparison *Comparison
}

// play runs a script on a copy of the trial.
func (t Trial) play(ctx context.Context, script func(*Trial)) error {
	return Play(ctx, func(s *Script) {
		t.Script = s
		script(&t)
	})
}

// Part runs a part of the script, with its own goroutines and cleanups. ctx is the trial, or derived from it.
func (t *Trial) Part(ctx context.Context, part func(*Trial)) { t.Check(t.play(ctx, part)) }

// Within runs a part with a deadline, which the servers also see.
func (t *Trial) Within(limit time.Duration, part func(*Trial)) {
	ctx, cancel := context.WithTimeout(t, limit)
	defer cancel()
	t.Part(ctx, part)
}

// Start starts and fills the trial's cluster.
func (t *Trial) Start(spec *Cluster) {
	cluster, err := launch.Start(t, launch.Config{
		Program: t.Server.Program, Flags: slices.Concat(spec.Flags, t.Server.Flags), Env: t.Server.Env,
		Count: spec.Members, Parent: t.comparison.Dir, RTT: spec.RTT, SlowDisk: launch.SlowDisk{Delay: spec.SyncDelay},
	}, func(c *launch.Cluster) error {
		if spec.Prepare == nil {
			return nil
		}
		return spec.Prepare(t.Server, c)
	})
	t.Check(err)
	if spec.Kept {
		t.comparison.kept[t.Server.Name] = cluster
	} else {
		t.Cleanup(cluster.Stop)
	}
	t.use(cluster)
	if spec.Fill != nil {
		spec.Fill(t)
	}
}

// use makes a running cluster the trial's. If the trial fails, its error then names the members that have exited.
func (t *Trial) use(cluster *launch.Cluster) {
	t.Cluster = cluster
	t.aim(cluster.FirstLeader)
	t.Cleanup(func() (exits error) {
		if context.Cause(t) != errCompleted && t.comparison.Err() == nil {
			time.Sleep(100 * time.Millisecond) // connections break just before a process ends
			for _, d := range cluster.Members {
				if d.HasExited() && d.State() != nil {
					exits = errors.Join(exits, launch.ExitError(d))
				}
			}
		}
		return exits
	})
}

func (t *Trial) aim(leader *process.Daemon) {
	members := t.Cluster.Members
	i := slices.Index(members, leader)
	t.Targets = slices.Concat(members[i:], members[:i])
}

// FindLeader waits until a member leads, and makes Targets all members, beginning with that one.
func (t *Trial) FindLeader() (leader *process.Daemon) {
	t.Retry("find the leader", func(ctx context.Context) (err error) {
		leader, err = t.Cluster.Leader(ctx)
		return err
	})
	t.aim(leader)
	return leader
}

// Totals returns what the members have used together since they started.
func (t *Trial) Totals() launch.Totals {
	totals, err := launch.ReadTotals(t.Cluster.Members...)
	t.Check(err)
	return totals
}

// Scrape returns the sums of the members' metrics.
func (t *Trial) Scrape() map[string]float64 {
	sums := map[string]float64{}
	for _, d := range t.Cluster.Members {
		samples, err := d.Scrape(t)
		t.Check(err)
		for name, v := range samples {
			sums[name] += v
		}
	}
	return sums
}

// Notef prints a line about a long run at once.
func (t *Trial) Notef(format string, args ...any) {
	t.comparison.Progress.Clear()
	t.comparison.Out.Linef("%s, run %d: %s", t.Server.Name, t.Pair+1, fmt.Sprintf(format, args...))
}

// Add adds a figure whose median counts.
func (t *Trial) Add(name string, value float64) { t.AddPooled(name, value, nil) }

// AddCount adds a figure whose sum counts.
func (t *Trial) AddCount(name string, n int) { t.AddPooled(name, float64(n), Sum) }

// AddPooled adds a figure whose runs pool combines. It leaves out a value that is not finite.
func (t *Trial) AddPooled(name string, value float64, pool func([]float64) float64) {
	if !math.IsNaN(value) && !math.IsInf(value, 0) {
		t.Run.Figures = append(t.Run.Figures, Figure{Name: name, Value: value, pool: pool})
	}
}

// AddQuantile adds a latency in milliseconds, for which the calls of all runs are pooled.
func (t *Trial) AddQuantile(name string, calls *stats.Histogram, q float64) {
	t.Run.Figures = append(t.Run.Figures, Figure{Name: name, Value: Milliseconds(calls, q), calls: calls, quantile: q})
}

// Sum adds up values.
func Sum(values []float64) (sum float64) {
	for _, v := range values {
		sum += v
	}
	return sum
}
