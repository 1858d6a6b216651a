package compare

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os/exec"
	"slices"
	"strings"

	"sluice/bench/command/flags"
	"sluice/bench/command/host"
	"sluice/bench/launch"
	"sluice/bench/internal/probe"
	"sluice/bench/report/term"
)

// checkOptions are what the check command was asked for.
type checkOptions struct {
	host.Host
	perf, data []string // loads
	etcd       bool     // instead of Sluice
	dir        string
	extra      []string // flags of the daemon
}

// checkLoads are the loads that etcdctl check knows: a few clients to a thousand.
var checkLoads = []string{"s", "m", "l", "xl"}

const checkUsage = `Usage: %s check [flags]

Runs etcdctl check perf and etcdctl check datascale, each against a new member. The loads are s, m, l and xl.`

func parseCheck(h host.Host, args []string) (checkOptions, error) {
	o := checkOptions{Host: h}
	f := flags.New(h.Bench+" check", fmt.Sprintf(checkUsage, h.Bench))
	perf := f.String("perf", "s,m,l", "`loads` for check perf, a minute each; empty skips it")
	data := f.String("datascale", "s", "`loads` for check datascale; empty skips it")
	f.BoolVar(&o.etcd, "etcd", false, "check etcd instead of Sluice")
	f.StringVar(&o.dir, "dir", "", "create the member's temporary data directory in this `directory`")
	extra := f.Member()
	if err := f.Read(args, h.Stdout); err != nil {
		return o, err
	}
	o.extra = extra()
	split := func(loads string) []string {
		return strings.FieldsFunc(loads, func(r rune) bool { return r == ',' })
	}
	o.perf, o.data = split(*perf), split(*data)
	for _, load := range slices.Concat(o.perf, o.data) {
		if !slices.Contains(checkLoads, load) {
			return o, fmt.Errorf("unknown load %q: choose from %s", load, strings.Join(checkLoads, ", "))
		}
	}
	if len(o.perf)+len(o.data) == 0 {
		return o, errors.New("nothing to check: --perf and --datascale are both empty")
	}
	return o, nil
}

// Check is the command that runs etcdctl's checks, each against a new member.
func Check(ctx context.Context, h host.Host, args []string) error {
	o, err := parseCheck(h, args)
	if err != nil {
		return flags.Invalid(err)
	}
	tools, err := probe.Etcd(h)
	if err != nil {
		return err
	}
	program := tools.Etcd
	if !o.etcd {
		if program, err = h.Program(); err != nil {
			return err
		}
	}
	var failed []error
	w := term.NewWriter(h.Stdout)
	for _, c := range []struct {
		what  string
		loads []string
	}{{"perf", o.perf}, {"datascale", o.data}} {
		for _, load := range c.loads {
			w.Linef("etcdctl check %s --load=%s", c.what, load)
			verdict, err := checkOnce(ctx, o, program, tools.Etcdctl, c.what, load)
			for _, line := range verdict {
				w.Linef("  %s", line)
			}
			if err != nil {
				failed = append(failed, fmt.Errorf("check %s, load %s: %w", c.what, load, err))
			}
			if ctx.Err() != nil {
				return ctx.Err()
			}
		}
	}
	return errors.Join(append(failed, w.Err())...)
}

// checkOnce runs one check and returns what it said at its end. A check that fails says so by its exit code.
func checkOnce(ctx context.Context, o checkOptions, program, etcdctl, what, load string) ([]string, error) {
	c, err := members.New(members.Config{
		Program: program, Count: 1, Flags: o.extra, Parent: o.dir, Prefix: "sluice-check-",
	})
	if err != nil {
		return nil, err
	}
	defer func() { _ = c.Stop() }() // the verdict matters more than a leftover directory
	d := c.Members[0]
	if err := d.Start(ctx); err != nil {
		return nil, err
	}
	cmd := exec.CommandContext(ctx, etcdctl, "--endpoints="+strings.TrimPrefix(d.Client, "http://"),
		"--command-timeout=2m", "check", what, "--load="+load)
	var text bytes.Buffer
	cmd.Stdout, cmd.Stderr = &text, &text
	err = cmd.Run()
	verdict := checkVerdict(text.String())
	if err != nil {
		return verdict, fmt.Errorf("etcdctl: %w", err)
	}
	if !slices.ContainsFunc(verdict, func(line string) bool { return strings.HasPrefix(line, "PASS") }) {
		return verdict, errors.New("etcdctl did not report PASS")
	}
	return verdict, nil
}

// checkVerdict leaves out what a check shows while it runs: a progress bar that is drawn over itself, with the
// verdict behind it on the same line.
func checkVerdict(text string) []string {
	var lines []string
	for line := range strings.Lines(text) {
		line = line[strings.LastIndexByte(line, '\r')+1:]
		if at := strings.Index(line, "PASS"); at > 0 {
			line = line[at:]
		} else if at := strings.Index(line, "FAIL"); at > 0 {
			line = line[at:]
		}
		line = strings.TrimSpace(line)
		if line != "" && !strings.HasPrefix(line, "Start ") {
			lines = append(lines, line)
		}
	}
	return lines
}
