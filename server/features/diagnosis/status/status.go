// Package status is the command sluice status. It prints the findings and members of /pipeline in a terminal.
package status

import (
	"context"
	"errors"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"sluice/internal/text"
	"sluice/server/admin/adminclient"
	"sluice/server/cli/cmdline"
	"sluice/server/cli/terminal"
	"sluice/server/features/diagnosis/rules"
	"sluice/server/report"
)

const exitAttention = 1

const description = `Usage: sluice status [flags]

Shows what needs attention in a cluster, and each member's state and database, as one member sees
them. Every endpoint must respond, and belong to the same cluster. The exit status is 0 if nothing
needs attention, 1 if something does, and 2 for a usage error. Notices and most differences in
settings are shown, but leave the status at 0. With --since or --at, it is 1 for an incident, or
if no member gives its history. It also reads a cluster of etcd members, as far as their API allows.

  sluice status --data-dir /var/lib/etcd
  sluice status --endpoint host1:2379,host2:2379,host3:2379 --watch
  sluice status --compare
  sluice status --safe-to-stop m2 && systemctl restart sluice
  sluice status --since 2h
  sluice status --at 14:05`

type options struct {
	adminclient.Flags
	watch     bool
	compare   bool
	stopping  string    // --safe-to-stop
	since, at time.Time // zero unless the history is asked for
}

// Command returns sluice status.
func Command() *cobra.Command {
	var o options
	cmd := &cobra.Command{
		Use: "status", Short: "Show a running cluster's members, and what needs attention.", Long: description,
		Args: cobra.MatchAll(o.Load, cmdline.NoArgs, o.check),
		RunE: func(cmd *cobra.Command, _ []string) error {
			healthy, err := o.run(cmd.Context(), cmd.OutOrStdout(), cmd.ErrOrStderr())
			if err == nil && !healthy {
				return cmdline.Exit{Code: exitAttention}
			}
			return err
		},
	}
	past := func(at *time.Time) func(string) error {
		return func(value string) (err error) {
			*at, err = parsePast(value, time.Now())
			return err
		}
	}
	fs := cmd.Flags()
	fs.BoolVar(&o.watch, "watch", false, "refresh every two seconds until interrupted; -o json prints a line each time")
	fs.BoolVar(&o.compare, "compare", false, "also compare all members' data at one revision; this needs the root role")
	fs.Func("since", "list the incidents and events since this `time`, such as 2h, 7d or 14:05", past(&o.since))
	fs.Func("at", "show the status and the advice of the minute at this `time`, in the local zone", past(&o.at))
	fs.Func("safe-to-stop", "wait up to 10 minutes until the cluster can spare the member with this `name` or ID; the "+
		"exit status is then 0, even under an alarm", func(name string) error {
		if o.stopping = name; name == "" {
			return errors.New("want a member's name or ID")
		}
		return nil
	})
	o.Register(cmd)
	return cmd
}

func (o *options) check(*cobra.Command, []string) error {
	o.AllMembers = o.compare
	modes := []bool{o.watch, o.compare, !o.since.IsZero(), !o.at.IsZero(), o.stopping != ""}
	if len(slices.DeleteFunc(modes, func(given bool) bool { return !given })) > 1 {
		return errors.New("give only one of --watch, --compare, --since, --at and --safe-to-stop")
	}
	return nil
}

func (o *options) run(ctx context.Context, stdout, stderr io.Writer) (healthy bool, err error) {
	if !o.since.IsZero() || !o.at.IsZero() {
		return o.showPast(ctx, stdout, stderr)
	}
	from, err := o.connect(stderr)
	if err != nil {
		return false, cmdline.UsageError{Err: err}
	}
	defer from.close()
	if o.stopping != "" {
		return true, o.awaitSafeStop(ctx, from, stdout, stderr)
	}
	return o.show(ctx, from, stdout)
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
