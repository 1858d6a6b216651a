// Package trial runs one scenario on one real cluster, and records what its clients see.
package trial

import (
	"context"
	"errors"
	"fmt"
	"log"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"sluice/bench/launch"
	"sluice/bench/launch/machine"
	"sluice/internal/sleep"
	"sluice/tests/outage/internal/schedule"
	"sluice/tests/outage/internal/verdict"
)

// Server is a program to run as every member.
type Server struct {
	Program string
	Sluice  bool // it has Sluice's flags
}

// Config describes one run.
type Config struct {
	Scenario schedule.Scenario
	Server   Server
	Host     machine.Host
	Dir      string // parent of the temporary data directories
	Logs     string // directory for the members' logs and the timeline
	Extended bool   // observe and wait twice as long
}

const (
	// failover is the time after an injection in which failures are expected: an election and a split vote.
	failover = 3 * time.Second
	window   = 3 * time.Second
	timeout  = 3 * time.Second
	// recoveryTimeout is how long service may take to return before it counts as needing an operator.
	recoveryTimeout = 15 * time.Second
	// restarted is how long a fault continues after its target was restarted.
	restarted = 1500 * time.Millisecond

	stampLayout = "15:04:05.000"
)

type trial struct {
	scenario                         schedule.Scenario
	server                           Server
	host                             machine.Host
	needs                            needs
	dir, logs                        string
	window, timeout, recoveryTimeout time.Duration

	cluster  *launch.Cluster
	members  []*member // the leader, two followers and perhaps a learner
	probes   []*probe
	revision atomic.Int64 // of the write that was acknowledged last
	settled  atomic.Int64 // what revision was staleAfter ago
	// writePause is added to the period of writes while syncs are slow. Overload would hide the difference between
	// a server that is slow and one that is down.
	writePause atomic.Int64
	timeline   *log.Logger
	cleanups   []func() error

	lease      clientv3.LeaseID // renewed by the load
	leaseLost  atomic.Bool      // in a pause
	leases     verdict.Tally    // of a fault; set when it ends
	jsonErrors jsonErrors

	token        rootToken
	sessionsLost atomic.Int64 // leases of the applications

	background sync.WaitGroup // ends with the run
	work       sync.WaitGroup // requests that belong to a fault, and end by themselves
}

// Run returns an error if the scenario could not be carried out. An outage is not an error.
func Run(ctx context.Context, cfg Config) (outcome verdict.Outcome, err error) {
	t := &trial{
		scenario: cfg.Scenario, server: cfg.Server, host: cfg.Host, needs: needsOf(cfg.Scenario), logs: cfg.Logs,
		recoveryTimeout: recoveryTimeout,
	}
	// A write takes several syncs in sequence.
	t.window, t.timeout = window+18*t.needs.syncDelay+t.needs.longer, timeout+2*t.needs.syncDelay+t.needs.longer
	if t.scenario.HasApplications() {
		t.window += sessionTTL
	}
	if cfg.Extended {
		t.window, t.recoveryTimeout = 2*t.window, 2*t.recoveryTimeout
	}
	ctx, cancel := context.WithCancelCause(ctx)
	defer func() {
		err = errors.Join(context.Cause(ctx), err)
		cancel(nil)
		t.work.Wait()
		t.background.Wait()
		for _, cleanup := range slices.Backward(t.cleanups) {
			err = errors.Join(err, cleanup())
		}
		if t.cluster != nil {
			t.cluster.Kill()
		}
	}()
	if err := t.makeDirectories(cfg.Dir); err != nil {
		return outcome, err
	}
	if err := t.prepare(ctx, cancel); err != nil {
		return outcome, err
	}
	return t.run(ctx)
}

func (t *trial) makeDirectories(parent string) (err error) {
	if t.dir, err = os.MkdirTemp(parent, "cluster-"); err != nil {
		return err
	}
	t.cleanups = append(t.cleanups, func() error { return os.RemoveAll(t.dir) })
	if err := os.MkdirAll(t.logs, 0o755); err != nil {
		return err
	}
	file, err := os.Create(filepath.Join(t.logs, "timeline.log"))
	if err != nil {
		return err
	}
	t.timeline, t.cleanups = log.New(file, "", 0), append(t.cleanups, file.Close)
	return nil
}

func (t *trial) log(text string) { t.timeline.Println(time.Now().UTC().Format(stampLayout), text) }

// prepare returns when the cluster has its data and serves the load.
func (t *trial) prepare(ctx context.Context, abort context.CancelCauseFunc) error {
	t.log("starting the cluster")
	if err := t.start(ctx); err != nil {
		return err
	}
	for _, m := range t.members {
		t.background.Go(func() {
			for sleep.For(ctx, 200*time.Millisecond) {
				if err := m.supervise(); err != nil {
					abort(fmt.Errorf("restart %s: %w", m.Name, err))
				}
			}
		})
		t.background.Go(func() {
			for sleep.For(ctx, time.Second) {
				_, _ = m.poll(ctx) // the member may be down
			}
		})
	}
	if t.scenario.Password {
		if err := t.enableAuth(ctx); err != nil {
			return err
		}
	}
	if t.needs.canary {
		if err := t.put(ctx, "canary", canary); err != nil {
			return err
		}
	}
	if t.needs.bulk {
		if err := t.store(ctx, bulkPrefix, bulkValues, bulkValueBytes); err != nil {
			return err
		}
	}
	if err := errors.Join(t.appoint(ctx), t.startLoad(ctx)); err != nil {
		return err
	}
	if t.needs.links { // only now, to shorten the setup
		t.cluster.Links.SetRoundTrip(t.scenario.RTT)
	}
	if !t.awaitService(ctx, time.Time{}, 1, setupMax) {
		return errors.New("the cluster did not serve the load before any fault")
	}
	return t.appoint(ctx)
}

// awaitService waits until the last count requests of every steady probe have succeeded.
func (t *trial) awaitService(ctx context.Context, since time.Time, count int, limit time.Duration) bool {
	return await(ctx, limit, func() bool {
		return !slices.ContainsFunc(t.probes, func(p *probe) bool {
			return p.steady && !p.member.removed.Load() && !p.works(since, count)
		})
	})
}

func await(ctx context.Context, limit time.Duration, done func() bool) bool {
	for deadline := time.Now().Add(limit); !done(); {
		if time.Now().After(deadline) || !sleep.For(ctx, 100*time.Millisecond) {
			return false
		}
	}
	return true
}

// run injects the faults, observes them, ends them, and waits for service to return.
func (t *trial) run(ctx context.Context) (o verdict.Outcome, err error) {
	firstTerm := t.term(ctx)
	ph := phases{injected: time.Now()}
	t.writePause.Store(int64(8 * t.needs.syncDelay))
	t.resetWatchDelays()
	var faults []*fault
	for i, e := range t.scenario.Events {
		sleep.For(ctx, time.Duration(i)*time.Second)
		f := &fault{Event: e, members: t.targets(e.Target)}
		t.log("injecting " + string(e.Fault) + " on " + string(e.Target))
		if err := t.inject(ctx, f); err != nil {
			return o, fmt.Errorf("inject %s: %w", e.Fault, err)
		}
		faults = append(faults, f)
	}
	ph.from = time.Now()
	if !faults[0].Fault.OfClient() { // clients come last, and are no reason for a failover
		ph.from = ph.from.Add(failover)
	}
	t.sendJSON(ctx)
	sleep.For(ctx, failover+t.window)
	t.work.Wait()
	ph.to = time.Now()
	// The faults last until the observed requests have ended. Otherwise a blocked request would count as served.
	await(ctx, 2*t.timeout, func() bool {
		return !slices.ContainsFunc(t.probes, func(p *probe) bool {
			return slices.ContainsFunc(p.between(ph.from, ph.to), sample.inFlight)
		})
	})
	if o.Stuck, err = t.end(ctx, faults); err != nil {
		return o, err
	}
	t.log("the faults have ended")
	t.writePause.Store(0)
	ph.ended = time.Now()
	t.awaitService(ctx, ph.ended, streak, t.recoveryTimeout)
	t.work.Wait()
	t.log("done")
	ph.now = time.Now()
	for _, p := range t.probes {
		o.Probes = append(o.Probes, p.summary(ph))
	}
	o.Gap, o.Elections = longestGap(t.probes, ph), t.term(ctx)-firstTerm
	o.LeaseLost, o.JSONErrors = t.leaseLost.Load(), t.jsonErrors.all()
	o.Leases, o.Calm = t.leases, faults[0].Fault == schedule.WatchersLeave
	o.SessionsLost = int(t.sessionsLost.Load())
	t.describeMembers(&o, faults)
	return o, nil
}

func (t *trial) resetWatchDelays() {
	for _, m := range t.members[:voters] {
		m.watcher.resetDelay()
	}
}

// end carries out the endings. Removals come last, because they may need the other fault to be over. It returns why a
// member could not be removed.
func (t *trial) end(ctx context.Context, faults []*fault) (stuck string, err error) {
	for _, ending := range []schedule.Ending{schedule.Restart, schedule.Ends, schedule.Removed} {
		for _, f := range faults {
			if f.Ending != ending {
				continue
			}
			t.log("ending " + string(f.Fault) + ": " + string(ending))
			switch ending {
			case schedule.Restart:
				if err := t.restart(f); err != nil {
					return "", fmt.Errorf("restart after %s: %w", f.Fault, err)
				}
				sleep.For(ctx, restarted)
			case schedule.Removed:
				if err := t.remove(ctx, f.members[0]); err != nil {
					stuck = err.Error()
				}
			}
			if f.lift != nil {
				if err := f.lift(); err != nil {
					return "", fmt.Errorf("end %s: %w", f.Fault, err)
				}
			}
		}
	}
	return stuck, nil
}

// term returns the highest term that any member has reported.
func (t *trial) term(ctx context.Context) (term uint64) {
	for _, m := range t.members {
		if !m.removed.Load() {
			_, _ = m.poll(ctx) // the member may be down
		}
		term = max(term, m.term.Load())
	}
	return term
}

func (t *trial) describeMembers(o *verdict.Outcome, faults []*fault) {
	for _, m := range t.members {
		o.Exits += int(m.exits.Load())
		if !m.learner {
			o.Watches = append(o.Watches, verdict.Watch{Member: m.Name, Delay: m.watcher.longestDelay()})
		}
	}
	for _, f := range faults {
		var names []string
		for _, m := range f.members {
			names = append(names, m.Name)
			if f.Fault == schedule.Damaged && m.fenced.Load() {
				o.Fenced = append(o.Fenced, m.Name)
			}
		}
		if !f.Fault.OfClient() && !f.Fault.Planned() && f.Fault != schedule.Copied && f.Fault != schedule.Undialable {
			o.Hit = append(o.Hit, names)
		}
	}
}

// Lacks returns why the scenario cannot run here, or nil.
func Lacks(h machine.Host, s schedule.Scenario) error {
	switch n := needsOf(s); {
	case n.volumes && h.Volumes != nil:
		return h.Volumes
	case n.syncs:
		return h.Syncs
	}
	return nil
}
