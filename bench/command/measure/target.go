package measure

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"sluice/bench/launch"
	"sluice/bench/load/builtin"
	"sluice/bench/load/fleet"
	"sluice/bench/process"
	"sluice/bench/report/term"
	"sluice/server/cli/tune"
	"sluice/server/report"
)

// exitGrace is how long after a failed request a member's exit is still reported as its cause.
const exitGrace = 100 * time.Millisecond

// Run is the result of one run. Costs are summed over the members, and are 0 if their metrics could not be read.
type Run struct {
	Workload       string  `json:",omitempty"`
	Rate           float64 // operations per second
	P50, P99, P999 float64 // microseconds
	CPU            float64 // microseconds per operation
	Fsyncs         float64 // of the log, per operation
	Allocs         float64 // per operation
	Resident       float64 // MiB
	Members        []Flow  // where the time went; empty for etcd

	P10, P90, Max float64   `json:",omitempty"` // microseconds
	Fifths        []float64 `json:",omitempty"` // the throughput of each fifth of the operations
	Mean          float64   `json:",omitempty"` // microseconds until a response
	Parts         []Part    `json:",omitempty"` // of Mean, to which they add up
	Others        float64   `json:",omitempty"` // requests in Parts that were not the run's, if over a twentieth
	Server        string    `json:",omitempty"` // the first member's version

	Seconds    []builtin.Second `json:",omitempty"`
	Failed     int              `json:",omitempty"` // operations of a timed run
	EndedEarly bool             `json:",omitempty"` // a timed run, to stay within the database quota

	Restarted bool `json:",omitempty"` // a member did, so that the costs are unknown

	Replay *Replayed      `json:",omitempty"`
	Writes *Speed         `json:",omitempty"` // in the watch workload, where the figures above are of the events
	Advice *report.Advice `json:",omitempty"`
	Fleet  *fleet.Result  `json:",omitempty"` // in a sweep of that workload; Rate is then the sweep's score
}

// Speed is a throughput in operations per second, and latencies in microseconds.
type Speed struct{ Rate, P50, P99, P999 float64 }

func micros(r *builtin.Result, quantile float64) float64 {
	return float64(r.Latency.Quantile(quantile)) / 1000
}

func speedOf(r *builtin.Result) Speed {
	return Speed{float64(r.Ops) / r.Elapsed.Seconds(), micros(r, 0.5), micros(r, 0.99), micros(r, 0.999)}
}

// target is the cluster under load. The caller must call close.
type target struct {
	*options
	session *builtin.Session
	daemons []*process.Daemon // of a running cluster, they only have a name, a URL and TLS
	started *launch.Cluster   // nil for a running cluster
	tuner   *tune.Client
	runner  *fleet.Runner // of the fleet workload on a running cluster

	eachSecond     func(builtin.Second) // may be nil
	stopAnnouncing func() bool          // the cleanup after an interrupt; nil for started members

	// The reasons why a running cluster's metrics could not be read, and why there is no advice.
	unmetered, unadvised error
}

// open connects to the running cluster, or starts members with the given flags.
func (o *options) open(ctx context.Context, memberFlags []string) (*target, error) {
	t := &target{options: o}
	var err error
	if o.running() {
		err = t.attach(ctx)
	} else {
		err = t.start(ctx, memberFlags)
	}
	if err == nil {
		err = t.connectTuner()
	}
	if err != nil && t.session != nil {
		err = errors.Join(err, t.close(ctx))
	}
	return t, err
}

func (t *target) attach(ctx context.Context) error {
	session, listed, err := t.remote.Connect(ctx, t.conns)
	for _, m := range listed {
		t.daemons = append(t.daemons, process.Remote(m.ID, m.Name, m.URL, t.remote.TLS))
	}
	t.session = session
	if session == nil {
		return err
	}
	session.Interrupt = ctx
	t.stopAnnouncing = context.AfterFunc(ctx, func() {
		term.NewWriter(t.Stderr).Linef("\nCleaning up the cluster before exiting. Writes that are still in flight can "+
			"leave keys behind.\n%s", session.Removal())
	})
	return err
}

func (t *target) start(ctx context.Context, memberFlags []string) error {
	program, err := t.Program()
	if err != nil {
		return err
	}
	c, err := launch.New(launch.Config{
		Program: program, Count: t.members, Flags: memberFlags, RTT: t.rtt, SlowDisk: t.slowDisk,
		Env: t.jaeger.MemberEnv(),
	})
	if err != nil {
		return err
	}
	for _, d := range c.Members {
		d.Extra = append(t.jaeger.MemberFlags(d.Name), d.Extra...)
	}
	if err := c.StartWatched(ctx); err != nil {
		return err
	}
	t.started = c
	t.daemons, t.session = t.started.Members, &builtin.Session{Prefix: "/registry/", Timeout: t.remote.CommandTimeout}
	t.session.Dial, t.session.CompactEvery = c.Connect, builtin.CompactionInterval
	for i := range t.conns {
		c, err := t.daemons[i%len(t.daemons)].Connect()
		if err != nil {
			return err
		}
		t.session.Conns = append(t.session.Conns, c)
	}
	t.session.Cluster, err = t.daemons[0].Connect()
	return err
}

// close removes the members, or the data in a running cluster. It does so even if ctx is canceled.
func (t *target) close(ctx context.Context) error {
	defer t.session.Close()
	if t.tuner != nil {
		defer t.tuner.Close()
	}
	if t.started != nil {
		return t.started.Stop()
	}
	if t.stopAnnouncing != nil {
		defer t.stopAnnouncing()
	}
	return t.session.Clean(ctx)
}

// run runs a workload once. If a member that the command started exits, the run ends with that error. After
// an interrupt, the result has the speed so far.
func (t *target) run(ctx context.Context, w builtin.Workload, seed uint64) (Run, error) {
	if t.started == nil {
		return t.measure(ctx, w, seed)
	}
	finished, watching := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(watching)
		select {
		case <-finished:
			return
		case <-ctx.Done():
		case <-t.started.Exits:
		}
		t.session.Close() // fails the requests in flight, which need not complete on members that will be removed
	}()
	run, err := t.measure(ctx, w, seed)
	close(finished)
	<-watching
	if err != nil {
		time.Sleep(exitGrace)
	}
	if ctx.Err() != nil {
		return run, ctx.Err()
	}
	if exit := t.started.Failure(); exit != nil {
		return run, exit
	}
	return run, err
}

func (t *target) measure(ctx context.Context, w builtin.Workload, seed uint64) (Run, error) {
	spec, err := t.fit(ctx, w)
	if err != nil {
		return Run{}, err
	}
	job, err := t.session.Prepare(ctx, w, spec)
	if err != nil {
		return Run{}, fmt.Errorf("%s: %w", w.Name, err)
	}
	defer job.Close()
	job.EachSecond = t.eachSecond
	before, errBefore := t.read(ctx)
	advice := t.beginAdvice(ctx)
	result, err := job.Run(seed)
	n, s := float64(result.Ops), speedOf(&result)
	r := Run{Workload: w.Name, Rate: s.Rate, P50: s.P50, P99: s.P99, P999: s.P999}
	if err != nil {
		return r, fmt.Errorf("%s: %w", w.Name, err)
	}
	r.Advice = advice()
	r.P10, r.P90, r.Max = micros(&result, 0.1), micros(&result, 0.9), micros(&result, 1)
	r.Mean, r.Fifths = float64(result.Mean)/1000, result.Fifths
	r.Seconds, r.Failed = result.Seconds, result.Failed
	r.EndedEarly = spec.Duration > 0 && result.Ops+result.Failed == spec.Ops
	if result.Writes != nil {
		r.Writes = new(speedOf(result.Writes))
	}
	if sent, seconds := result.Traffic, result.Elapsed.Seconds(); sent != nil {
		r.Replay = &Replayed{Speed: spec.Speed, Traffic: builtin.Traffic{
			Writes: sent.Writes / seconds, Bytes: sent.Bytes / seconds, Events: sent.Events / seconds,
		}}
	}
	after, err := t.read(ctx)
	err = cmp.Or(errBefore, err)
	if err != nil && t.started == nil && ctx.Err() == nil {
		t.unmetered = err
		return r, nil
	} else if err != nil {
		return r, err
	}
	t.addCosts(&r, n, before, after)
	return r, nil
}

// addCosts completes a run of n operations from the members' metrics.
func (t *target) addCosts(r *Run, n float64, before, after []readings) {
	gained := readings{}
	for i, now := range after {
		diff := now.since(before[i])
		if diff["process_start_time_seconds"] > 1 { // the member has restarted, and so have its counters
			diff, r.Restarted = now, true
		}
		for name, v := range diff {
			gained[name] += v
		}
		r.CPU += 1e6 * diff[cpuSeconds] / n
		r.Fsyncs += diff[walFsyncs+"_count"] / n
		r.Allocs += diff["go_memstats_mallocs_total"] / n
		r.Resident += now["process_resident_memory_bytes"] / (1 << 20)
		if f := flowOf(t.daemons[i].Name, now, diff); len(mailboxNames(now)) > 0 {
			r.Members = append(r.Members, f)
		}
	}
	r.Parts, r.Server = breakdown(r.Mean, gained), process.ServerOf(after[0])
	if others := gained.requests() - n; others > n/20 {
		r.Others = others
	}
	if r.Restarted {
		r.CPU, r.Fsyncs, r.Allocs = 0, 0, 0
	}
}

// settings returns the tunable settings of the first member, or nil if it does not show them.
func (t *target) settings(ctx context.Context) map[string]string {
	ctx, cancel := context.WithTimeout(ctx, t.remote.CommandTimeout)
	defer cancel()
	if t.tuner == nil {
		return nil
	}
	members, _ := t.tuner.Members(ctx) // etcd has none
	if len(members) == 0 {
		return nil
	}
	list, _ := members[0].List(ctx)
	values := map[string]string{}
	for _, v := range list {
		if v.Unit.Numeric() {
			values[v.Name] = v.Value
		}
	}
	return values
}

// memberNames returns the members' names by hexadecimal ID, or none if the cluster does not list them.
func (t *target) memberNames(ctx context.Context) map[string]string {
	ctx, cancel := context.WithTimeout(ctx, t.remote.CommandTimeout)
	defer cancel()
	names := map[string]string{}
	if list, err := t.session.Cluster.MemberList(ctx); err == nil {
		for _, m := range list.Members {
			id := fmt.Sprintf("%x", m.ID)
			names[id] = cmp.Or(m.Name, id)
		}
	}
	return names
}

// read scrapes every member's metrics.
func (t *target) read(ctx context.Context) (all []readings, err error) {
	ctx, cancel := context.WithTimeout(ctx, t.remote.CommandTimeout)
	defer cancel()
	for _, d := range t.daemons {
		r, err := d.Scrape(ctx)
		if err != nil {
			return nil, fmt.Errorf("%s/metrics: %w", d.Client, errors.Unwrap(err))
		}
		if t.started != nil {
			if cpu, err := process.CPUTime(d.PID()); err == nil { // more precise than the metric
				r[cpuSeconds] = cpu.Seconds()
			}
		}
		all = append(all, r)
	}
	return all, nil
}
