// Package local is the command that runs a cluster on this machine for trying Sluice out.
package local

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"sluice/bench/command/flags"
	"sluice/bench/command/host"
	"sluice/bench/launch"
	"sluice/bench/report/term"
)

const membersMax = 7

const usage = `Usage: %s [flags]

Runs a cluster on 127.0.0.1 until you press Ctrl-C, and prints commands to try on it. The members ignore ETCD_* ` +
	`variables. If you kill a member, the others keep running, and the command that starts it again is printed.

A new cluster gets random member IDs. For fixed ones, or for --force-new-cluster, add ` +
	`--sluice-flags=--initial-cluster-state=new.`

type options struct {
	members  int
	dir      string
	port     int
	jaeger   flags.Jaeger
	rtt      time.Duration
	extra    []string
	slowDisk launch.SlowDisk
}

// Flags returns the command's flags, for its documentation.
func Flags(h host.Host) *flags.Set {
	f, _ := new(options).define(h)
	return f
}

// define returns the flags, and a function that validates them after parsing.
func (o *options) define(h host.Host) (f *flags.Set, finish func() error) {
	f = flags.New(h.Local, fmt.Sprintf(usage, h.Local))
	f.IntVar(&o.members, "members", 3, "`number` of members, 1 to 7")
	f.StringVar(&o.dir, "dir", "", "keep the data in this `directory` (default: a temporary one, removed on exit)")
	f.IntVar(&o.port, "port", 2379, "client `port` of the first member. Each further member adds 10000, and a "+
		"member's peer port is one higher")
	checkJaeger := f.Jaeger(&o.jaeger)
	f.RTT(&o.rtt)
	f.SlowDisk(&o.slowDisk)
	extra := f.Member()
	return f, func() error {
		o.extra = extra()
		if o.members < 1 || o.members > membersMax {
			return fmt.Errorf("--members must be between 1 and %d", membersMax)
		}
		return errors.Join(checkJaeger(),
			launch.CheckPort(o.port, o.members), flags.CheckRTT(o.rtt, o.members), o.slowDisk.Check(o.members))
	}
}

func parse(h host.Host, args []string) (*options, error) {
	o := new(options)
	f, finish := o.define(h)
	if err := f.Read(args, h.Stdout); err != nil {
		return nil, err
	}
	return o, finish()
}

// Run keeps a cluster running until ctx ends.
func Run(ctx context.Context, h host.Host, args []string) error {
	o, err := parse(h, args)
	if err != nil {
		return flags.Invalid(err)
	}
	program, err := h.Program()
	if err != nil {
		return err
	}
	warning := o.collectorWarning(ctx)
	c, err := launch.New(launch.Config{
		Program: program, Count: o.members, Port: o.port, Dir: o.dir, Logs: true, RTT: o.rtt, Env: o.jaeger.MemberEnv(),
		SlowDisk: o.slowDisk,
	})
	if err != nil {
		return err
	}
	for _, d := range c.Members {
		d.Dir, d.Extra = filepath.Join(c.Dir, d.Name), slices.Concat(o.jaeger.MemberFlags(d.Name), o.extra)
		d.Extra = slices.Concat([]string{"--initial-cluster-state=auto"}, d.Extra)
	}
	if err := c.StartWatched(ctx); err != nil {
		return err
	}
	w := term.NewWriter(h.Stdout)
	o.describe(w, c, warning)
	suggest(w, c, host.Typed(program))
	if err = w.Err(); err == nil {
		err = supervise(ctx, c, term.NewWriter(h.Stderr), o.jaeger != "")
	}
	return errors.Join(err, c.Stop())
}

func (o options) collectorWarning(ctx context.Context) string {
	if o.jaeger == "" {
		return ""
	}
	conn, err := (&net.Dialer{Timeout: time.Second}).DialContext(ctx, "tcp", string(o.jaeger))
	if err != nil {
		return fmt.Sprintf("Warning: cannot connect to %s. Traces are lost until Jaeger listens there.", o.jaeger)
	}
	_ = conn.Close() // nothing was sent
	return ""
}

func (o options) describe(w *term.Writer, c *launch.Cluster, warning string) {
	w.Linef("Sluice is running with %s. Press Ctrl-C to stop it.\n", term.Count(o.members, "member"))
	t := term.Table{Head: []string{"member", "log", "endpoint", "pipeline page", "pid"}, Keys: 4}
	var services []string
	for _, d := range c.Members {
		t.Rows = append(t.Rows, []string{d.Name, launch.LogName(d), d.Client, d.Client + "/pipeline", fmt.Sprint(d.PID())})
		services = append(services, flags.Service(d.Name))
	}
	w.Table(t)
	if o.dir == "" {
		w.Linef("\nThe data and the logs are in %s and are removed on exit.", c.Dir)
	} else {
		w.Linef("\nThe data and the logs are in %s and are kept.", c.Dir)
	}
	if o.rtt > 0 {
		w.Linef("A round trip between members takes %v.", o.rtt)
	}
	if o.slowDisk.Delay > 0 {
		w.Linef("With --slow-disk, %v.", &o.slowDisk)
	}
	if o.jaeger != "" {
		w.Linef("Every request is traced to %s. Services in Jaeger: %s.", o.jaeger, strings.Join(services, ", "))
	}
	if warning != "" {
		w.Linef("%s", warning)
	}
}

// suggest prints the next commands. sluice is the word that runs the program.
func suggest(w *term.Writer, c *launch.Cluster, sluice string) {
	var addresses []string
	for _, d := range c.Members {
		addresses = append(addresses, strings.TrimPrefix(d.Client, "http://"))
	}
	endpoints, first := strings.Join(addresses, ","), c.Members[0].Client
	w.Linef("\nTry these in another terminal:\n")
	w.Command("export", "ETCDCTL_ENDPOINTS="+endpoints)
	if _, err := exec.LookPath("etcdctl"); err == nil {
		w.Command("etcdctl", "put", "greeting", "hello")
	} else {
		w.Linef(`  curl %s/v3/kv/put -d '{"key":"Z3JlZXRpbmc=","value":"aGVsbG8="}'`, first)
	}
	w.Command(sluice, "status", "--endpoint", endpoints)
	w.Command(sluice, "bench", "--endpoints", endpoints, "--ops", "2000")
	w.Command(sluice, "tune", "--advise", "--endpoint", addresses[0])
	w.Command(sluice, "tune", "--cluster", "--endpoint", addresses[0])
}
