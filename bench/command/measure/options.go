// Package measure has the commands that load Sluice and report the results: stages and sweep.
package measure

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"sluice/bench/command/flags"
	"sluice/bench/command/host"
	"sluice/bench/command/remote"
	"sluice/bench/launch"
	"sluice/bench/load/builtin"
	"sluice/bench/load/fleet"
	"sluice/bench/report/term"
	"sluice/internal/mailboxes"
)

const (
	// runningKeysMax is the default key space on a running cluster, where every key must be written and removed.
	runningKeysMax = 10000
	valueBytesMax  = 8 << 20
	// With --rtt, each operation takes round trips, so the defaults allow only this many for each client.
	distantOpsMax, distantKeysMax = 200, 50
)

// options are the flags that stages and sweep share.
type options struct {
	host.Host
	remote    remote.Options
	spec      builtin.Spec
	workloads []builtin.Workload
	fleet     *fleet.Options // set instead of workloads for the fleet workload
	replay    replayOptions
	jaeger    flags.Jaeger
	server    string // the program of temporary members, if it is not this one
	conns     int
	members   int
	rtt       time.Duration
	slowDisk  launch.SlowDisk
	extra     []string // flags of the members
	details   string   // describes --keys and --watchers, if they were given

	save, against, report string // files
	profile               string // file for the first member's CPU profile
}

// running reports whether the target is a running cluster, rather than members that the command starts.
func (o *options) running() bool { return len(o.remote.Endpoints) > 0 }

// register adds the shared flags. runningWorkload is the default with --endpoints. The returned function validates
// the parsed flags.
func (o *options) register(f *flags.Set, runningWorkload string) (finish func(context.Context) error) {
	workload := f.String("workload", "put", "`name` of a workload, as listed above")
	f.IntVar(&o.spec.Clients, "clients", 64, "`number` of concurrent requests. A replay at a --speed has up to 1024")
	f.IntVar(&o.conns, "conns", 8, "`number` of connections, spread over the members")
	f.IntVar(&o.spec.Ops, "ops", 40000, "`number` of operations in a run. With --rtt, at most 200 for each client")
	f.IntVar(&o.spec.Size, "size", 256, "value size in `bytes`")
	f.IntVar(&o.spec.Keys, "keys", 100000, "`number` of keys. With --endpoints, the smaller of --ops and 10000; "+
		"with --rtt, at most 50 for each client")
	f.IntVar(&o.spec.Watchers, "watchers", 8, "`number` of watchers in the watch workload")
	f.IntVar(&o.members, "members", 1, "`number` of members to start")
	f.StringVar(&o.save, "json", "", "save the results to this `file`")
	f.StringVar(&o.against, "against", "", "compare with the results that --json saved in this `file`")
	f.StringVar(&o.report, "report", "", "write charts to this `file`, as HTML, or as SVG if it ends in .svg")
	f.StringVar(&o.replay.file, "replay", "", "send the traffic of this `file`, which the command record has written")
	f.StringVar(&o.server, "server", "", "start this `program`, such as etcd, in place of Sluice")
	checkJaeger := f.Jaeger(&o.jaeger)
	f.RTT(&o.rtt)
	f.SlowDisk(&o.slowDisk)
	extra := f.Member()
	finishFleet := o.registerFleet(f)
	o.remote.Register(f)
	return func(ctx context.Context) (err error) {
		o.extra = extra()
		if err := errors.Join(o.remote.Finish(f, o.Getenv, o.Stderr), checkJaeger(), o.findServer()); err != nil {
			return err
		}
		if o.running() && !f.Given("workload") {
			*workload = runningWorkload
		}
		if err := finishFleet(*workload); err != nil {
			return err
		}
		if o.replay.file != "" {
			return cmp.Or(o.check(f), o.loadReplay(ctx, f))
		}
		if o.fleet != nil {
			return o.check(f)
		}
		if o.workloads, err = builtin.ParseWorkloads(*workload); err != nil {
			return err
		}
		return o.check(f)
	}
}

// findServer makes --server the program of the members.
func (o *options) findServer() error {
	if o.server == "" {
		return nil
	}
	path, err := exec.LookPath(o.server)
	if err != nil {
		return fmt.Errorf("--server: %w", err)
	}
	o.Program = func() (string, error) { return filepath.Abs(path) }
	return nil
}

func (o *options) check(f *flags.Set) error {
	if o.running() {
		startOnly := []string{"members", "rtt", "slow-disk", "sluice-flags", "cpuprofile", "server", "jaeger"}
		for _, name := range mailboxes.Names() {
			startOnly = append(startOnly, "mailbox-"+name)
		}
		name := firstGiven(f, startOnly)
		if name != "" {
			return fmt.Errorf("--%s applies to members that the benchmark starts, so it cannot be used with "+
				"--endpoints", name)
		}
		if !f.Given("keys") {
			o.spec.Keys = min(o.spec.Ops, runningKeysMax)
		}
	}
	if o.rtt > 0 && !f.Given("ops") {
		o.spec.Ops = min(o.spec.Ops, distantOpsMax*o.spec.Clients)
	}
	if o.rtt > 0 && !f.Given("keys") {
		o.spec.Keys = min(o.spec.Keys, distantKeysMax*o.spec.Clients)
	}
	if f.Given("keys") {
		o.details += ", " + term.Count(o.spec.Keys, "key")
	}
	if f.Given("watchers") {
		o.details += ", " + term.Count(o.spec.Watchers, "watcher")
	}
	if !f.Given("clients") || o.spec.Rate > 0 { // at a fixed rate, the clients are only an upper bound
		o.spec.Clients = min(o.spec.Clients, o.spec.Ops)
	}
	switch {
	case min(o.spec.Ops, o.spec.Clients, o.conns, o.spec.Keys, o.spec.Watchers, o.members) < 1:
		return errors.New("--ops, --clients, --conns, --keys, --watchers and --members must be at least 1")
	case o.jaeger != "" && (o.server != "" || o.fleet != nil):
		return errors.New("--jaeger cannot be used with --server or the fleet workload")
	case o.spec.Ops < o.spec.Clients:
		return errors.New("--ops must be at least --clients")
	case o.spec.Size < 0 || o.spec.Size > valueBytesMax:
		return fmt.Errorf("--size must be between 0 and %d", valueBytesMax)
	}
	return errors.Join(flags.CheckRTT(o.rtt, o.members), o.slowDisk.Check(o.members))
}

// warnOfIgnoredEndpoints tells a user with ETCDCTL_ENDPOINTS that this cluster is not the one being measured.
func (o *options) warnOfIgnoredEndpoints() {
	if !o.running() && o.Getenv("ETCDCTL_ENDPOINTS") != "" {
		term.NewWriter(o.Stderr).Linef("Ignoring ETCDCTL_ENDPOINTS and starting %s. Use --endpoints to load a "+
			"running cluster.", term.Count(o.members, "temporary member"))
	}
}

// describe summarizes the load. It starts with the workloads' names.
func (o *options) describe() string {
	var names []string
	for _, w := range o.workloads {
		names = append(names, w.Name)
	}
	target := term.Count(o.members, "member")
	if o.running() {
		target = term.Count(len(o.remote.Endpoints), "endpoint")
	}
	if o.rtt > 0 {
		target += fmt.Sprintf(" with a round trip of %v", o.rtt)
	}
	if o.slowDisk.Delay > 0 {
		target += "; " + o.slowDisk.String()
	}
	if o.jaeger != "" {
		target += ", traced"
	}
	if o.replay.recording != nil {
		return o.describeReplay() + ", " + target
	}
	if o.fleet != nil {
		return o.fleet.String() + ", " + target
	}
	text := strings.Join(names, ", ") + ", " + term.Count(o.spec.Clients, "client")
	if len(o.workloads) > 1 || !o.workloads[0].SelfSized() {
		text += fmt.Sprintf(" on %s, %d-byte values", term.Count(o.conns, "connection"), o.spec.Size)
	}
	if o.spec.Rate > 0 {
		text += fmt.Sprintf(", %g ops/s", o.spec.Rate)
	}
	return text + o.details + ", " + target
}

// workloadHelp lists the workloads for a usage text.
func workloadHelp() string {
	text := "Workloads:"
	for _, w := range builtin.Workloads() {
		text += fmt.Sprintf("\n  %-14s%s", w.Name, w.Summary)
	}
	return text + fmt.Sprintf("\n  %-14s%s", fleetName, fleetSummary)
}
