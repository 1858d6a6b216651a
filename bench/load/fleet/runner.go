package fleet

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"sluice/bench/launch"
	"sluice/bench/load/builtin"
	"sluice/bench/process"
)

// Runner takes one store through trials. The caller must call Close.
type Runner struct {
	options Options
	store   *store
	epoch   time.Time
	meter   meter

	// Of members that the Runner started.
	launch      Launch
	started     *launch.Cluster
	memoryLimit int64 // bytes for each member; 0 without a limit
	nodesMax    int   // the largest model that fits on the disk
	overloaded  bool  // the last trial failed, and may have left a backlog or an oversized file

	// Of a running cluster.
	daemons      []*process.Daemon
	checkQuota   func(ctx context.Context, growthBytes float64) error
	quotaChecked time.Time
}

// noRoom is the error of a trial that does not fit into the quota of a running cluster.
type noRoom struct{ error }

func newRunner(o Options) *Runner {
	return &Runner{options: o, epoch: time.Now(), meter: meter{last: map[string]reading{}}, nodesMax: NodesMax}
}

// Attach returns a Runner for a running cluster. The session needs Connections connections, and the caller cleans and
// closes it. checkQuota refuses a growth of the database that would endanger the cluster.
func Attach(
	o Options, session *builtin.Session, daemons []*process.Daemon,
	checkQuota func(ctx context.Context, growthBytes float64) error,
) *Runner {
	r := newRunner(o)
	r.store, r.daemons, r.checkQuota = newStore(session, o.Compact), daemons, checkQuota
	return r
}

// Close removes the members that the Runner started.
func (r *Runner) Close() error {
	if r.started == nil {
		return nil
	}
	r.store.session.Close()
	return r.started.Stop()
}

func (r *Runner) now() time.Duration { return time.Since(r.epoch) }

func (r *Runner) read(ctx context.Context) Usage {
	if r.started != nil {
		u := r.meter.read(ctx, r.started.Members, true)
		if r.launch.Volumes != nil {
			u.DeviceOperations, u.DeviceBytes = r.launch.Volumes.Served()
		} else if r.options.Extended {
			w := process.DeviceIO(r.started.Dir)
			u.DeviceOperations, u.DeviceBytes = float64(w.WriteIOs), float64(w.WriteSectors*process.SectorBytes)
		}
		return u
	}
	return r.meter.read(ctx, r.daemons, false)
}

// Run runs the trial or the search that the options describe, and passes each finished trial to report. After an
// error, the result has the trials so far.
func (r *Runner) Run(ctx context.Context, report func(*Trial)) (result *Result, err error) {
	result = &Result{Searched: r.options.Search}
	try := func(nodes int, e ending) (passed bool, err error) {
		t, err := r.trial(ctx, ForNodes(nodes), r.options.phases(), e)
		if err != nil {
			result.Unfinished = t
			return false, err
		}
		result.Trials = append(result.Trials, t)
		report(t)
		return t.Failure() == "", nil
	}
	if r.options.Search {
		limit := min(r.nodesMax, cmp.Or(r.options.StopNodes, NodesMax))
		result.Most, result.Ceiling, err = search(r.options.Nodes, limit, func(nodes int) (bool, error) {
			return try(nodes, atFirstFailure)
		})
		if result.Most > 0 && result.Most == r.options.StopNodes {
			result.Ceiling = "it reached --stop-nodes"
		}
		if err == nil && r.options.confirms() {
			r.options.Period = Period
			result.Most, err = confirm(result.Most, func(nodes int) (bool, error) {
				passed, err := try(nodes, atFirstFailure)
				if !passed {
					result.Ceiling = ""
				}
				return passed, err
			})
		}
	} else {
		_, err = try(r.options.Nodes, afterLastPhase)
	}
	result.Notes = r.meter.notes()
	if !r.options.Compact && r.options.runs(NameCompaction) {
		result.Notes = append(result.Notes, "The compaction was left out, because it would remove the history of "+
			"the whole cluster. --compact allows it.")
	}
	return result, err
}

func (r *Runner) trial(ctx context.Context, m Model, phases []Phase, e ending) (*Trial, error) {
	if err := r.prepare(ctx, m, phases); err != nil {
		return nil, err
	}
	if r.started != nil {
		// Requests in flight need not complete on members that will be removed.
		defer context.AfterFunc(ctx, r.store.session.Close)()
	}
	t := &trial{Runner: r, model: m, ending: e}
	result, err := t.run(ctx, phases)
	r.overloaded = err == nil && result.Failure() != ""
	return result, err
}

// prepare checks that a running cluster has room for a trial, or replaces started members after a failure.
func (r *Runner) prepare(ctx context.Context, m Model, phases []Phase) error {
	if r.started == nil {
		var present Model
		for resource, objects := range r.store.objects {
			present.Objects[resource] = min(len(objects), m.Objects[resource])
		}
		r.quotaChecked = time.Now()
		if err := r.checkQuota(ctx, m.databaseBytes(phases)-present.databaseBytes(nil)); err != nil {
			return noRoom{err}
		}
		return nil
	}
	if r.started.Failure() == nil && !r.overloaded {
		return nil
	}
	if err := r.Close(); err != nil {
		return err
	}
	return r.start(ctx)
}

// profiled runs work under the profile of the options.
func (r *Runner) profiled(work func() error) error {
	if r.options.Profile == nil || r.started == nil {
		return work()
	}
	end := r.options.Profile(r.started.Members[0])
	err := work()
	if profileErr := end(); profileErr != nil {
		err = errors.Join(err, fmt.Errorf("profile the member: %w", profileErr))
	}
	return err
}

// Members returns the members that the Runner has started.
func (r *Runner) Members() []*process.Daemon { return r.started.Members }
