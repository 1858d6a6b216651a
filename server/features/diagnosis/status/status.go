// Package status is the command sluice status. It prints the findings and members of /pipeline in a terminal.
package status

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"sluice/internal/help"
	"sluice/internal/text"
	"sluice/server/access/redact"
	"sluice/server/admin/adminclient"
	"sluice/server/cli/terminal"
	"sluice/server/features/diagnosis/rules"
	"sluice/server/report"
)

// Verb and Summary name and describe the command.
const (
	Verb    = "status"
	Summary = "Show a running cluster's members, and what needs attention."
)

const (
	exitAttention = 1
	exitUsage     = 2
)

var helpPage = help.Page{
	Text: `Usage: sluice status [flags]

Shows what needs attention in a cluster, and each member's state and database, as one member sees
them. Every endpoint must respond, and belong to the same cluster. The exit status is 0 if nothing
needs attention, 1 if something does, and 2 for a usage error. Notices and most differences in
settings are shown, but leave the status at 0. With --since or --at, it is 1 for an incident, or
if no member gives its history. It also reads a cluster of etcd members, as far as their API allows.

  sluice status --data-dir /var/lib/etcd
  sluice status --endpoint host1:2379,host2:2379,host3:2379 --watch
  sluice status --compare
  sluice status --since 2h
  sluice status --at 14:05`,
	Flags: []help.Flag{
		{Name: "watch", Help: "refresh every two seconds until interrupted; -o json prints a line each time"},
		{Name: "compare", Help: "also compare all members' data at one revision; this needs the root role"},
		{Name: "since", Value: "TIME", Help: "list the incidents and events since then, such as 2h, 7d or 14:05"},
		{Name: "at", Value: "TIME", Help: "show the status and the advice of that minute, in the local zone"},
	},
}

type options struct {
	adminclient.Flags
	watch     bool
	compare   bool
	since, at time.Time // zero unless the history is asked for
}

// Run runs the command and returns its exit status. args are those after the verb.
func Run(ctx context.Context, args, environ []string, stdout, stderr io.Writer) int {
	stderr = redact.Writer(stderr) // errors quote endpoints
	o, err := parse(args, environ)
	if errors.Is(err, flag.ErrHelp) {
		adminclient.WriteHelp(stdout, helpPage, err)
		return 0
	}
	if err == nil && (!o.since.IsZero() || !o.at.IsZero()) {
		healthy, err := o.showPast(ctx, stdout, stderr)
		if err != nil {
			_, _ = fmt.Fprintf(stderr, "sluice status: %v\n", err)
			return adminclient.ExitStatus(err)
		}
		return map[bool]int{false: exitAttention}[healthy]
	}
	var from *source
	if err == nil {
		from, err = o.connect(stderr)
	}
	if err != nil {
		_, _ = fmt.Fprintf(stderr, "%v; see sluice status --help\n", err)
		return exitUsage
	}
	defer from.close()
	healthy, err := o.show(ctx, from, stdout)
	if err != nil {
		_, _ = fmt.Fprintln(stderr, err)
	}
	if err != nil || !healthy {
		return exitAttention
	}
	return 0
}

func parse(args, environ []string) (o options, err error) {
	fs := flag.NewFlagSet(Verb, flag.ContinueOnError)
	fs.BoolVar(&o.watch, "watch", false, "")
	fs.BoolVar(&o.compare, "compare", false, "")
	for name, at := range map[string]*time.Time{"since": &o.since, "at": &o.at} {
		fs.Func(name, "", func(value string) (err error) {
			*at, err = parsePast(value, time.Now())
			return err
		})
	}
	rest, err := o.Parse(fs, args, environ)
	o.AllMembers = o.compare
	modes := []bool{o.watch, o.compare, !o.since.IsZero(), !o.at.IsZero()}
	if err == nil && len(slices.DeleteFunc(modes, func(given bool) bool { return !given })) > 1 {
		err = errors.New("give only one of --watch, --compare, --since and --at")
	}
	if err == nil && len(rest) > 0 {
		err = fmt.Errorf("unexpected argument %q", rest[0])
	}
	return o, err
}

func (o *options) connect(prompt io.Writer) (*source, error) {
	target, err := o.Target(prompt)
	if err != nil {
		return nil, err
	}
	return newSource(target, o.Timeout)
}

// show prints the status once, or with --watch until it is interrupted. healthy describes the last one printed.
func (o *options) show(ctx context.Context, from *source, out io.Writer) (healthy bool, err error) {
	var errFormat error
	next := func(ctx context.Context) terminal.Frame {
		c := from.fetch(ctx)
		if o.compare {
			from.addComparison(ctx, c)
		}
		return func(size terminal.Size) (screen string) {
			healthy = !rules.NeedsAttention(c)
			screen, errFormat = o.format(c, size)
			return screen
		}
	}
	if o.watch {
		err = terminal.Watch(ctx, out, terminal.IsScreen(out) && o.Output != adminclient.JSON, next)
	} else {
		_, err = io.WriteString(out, next(ctx)(terminal.Unlimited))
	}
	return healthy, errors.Join(err, errFormat)
}

func (o *options) format(c *report.Cluster, size terminal.Size) (string, error) {
	if o.Output == adminclient.JSON {
		return text.JSON(c, !o.watch)
	}
	all := clusterText(c)
	switch {
	case o.watch && size == terminal.Unlimited:
		return all + "\n", nil
	case size.Holds(all) || len(c.Members) == 0:
		return all, nil
	}
	found := findingsText(c) // the screen loses its last lines, which should not be these
	title, tables, _ := strings.Cut(strings.TrimSuffix(all, "\n"+found), "\n\n")
	return title + "\n\n" + found + "\n" + tables, nil
}
