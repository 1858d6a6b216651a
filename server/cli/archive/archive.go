// Package archive is the command sluice archive, and has the flags of all commands that read an archive.
package archive

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"text/tabwriter"
	"time"

	"github.com/spf13/pflag"

	"sluice/internal/help"
	"sluice/runtime/backup/archive/replay"
	"sluice/server/admin/adminclient"
	"sluice/server/cli/timeparse"
)

// The command's name and its line in the usage text.
const (
	Verb    = "archive"
	Summary = "List or verify a continuous archive, or add a base snapshot."
)

const (
	exitFailed = 1
	exitUsage  = 2
)

const introduction = `Usage: sluice archive list URL [flags]
       sluice archive verify URL [--since TIME] [--max-age DURATION] [flags]
       sluice archive base [flags]

URL is the --archive-url of a cluster: a directory or s3://bucket/prefix. list and verify neither
change the archive nor contact a cluster.

list shows the ranges of revisions and times that sluice restore can restore. It reads only the
names of objects, and needs no key.

verify downloads each chain, newest first, replays it as a restore would, and compares the result
with the next base snapshot. It needs room for one database in $TMPDIR.

base takes other flags; see sluice archive base --help.

The exit status is 0 on success, 1 if the archive is unreadable or verify finds a problem, and 2
for invalid arguments.`

var commands = []help.Command{
	{Name: "list", Summary: "show what can be restored"},
	{Name: "verify", Summary: "replay the archive, and check the result"},
	{Name: "base", Summary: "make a running cluster upload a base snapshot now"},
}

type options struct {
	source replay.Source
	since  time.Time
	maxAge time.Duration
	output adminclient.Output
}

type action func(context.Context, options, io.Writer) error

func (o *options) flags() *pflag.FlagSet {
	f := pflag.NewFlagSet(Verb, pflag.ContinueOnError)
	f.SetOutput(io.Discard)
	f.SortFlags = false
	AddFlags(f, &o.source)
	f.Func("since", "Verify only what restores from this `time` on need, such as 24h, 7d or 2030-01-01T12:00:00Z",
		func(value string) (err error) {
			o.since, err = timeparse.Time(value, time.Now())
			return err
		})
	f.Func("max-age", "Make verify fail if the newest restorable point is older than this `duration`",
		func(value string) (err error) {
			o.maxAge, err = timeparse.Span(value)
			return err
		})
	f.VarP(&o.output, "write-out", "w", adminclient.OutputFlag.Help)
	f.VarPF(&o.output, "o", "o", "").Hidden = true
	return f
}

// Run runs the command with the arguments after its name, and returns the exit code.
func Run(args, environ []string, stdout, stderr io.Writer) int {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	context.AfterFunc(ctx, stop) // a second signal ends the process
	if len(args) > 0 && args[0] == "base" {
		return runBase(ctx, args[1:], environ, stdout, stderr)
	}
	var o options
	f := o.flags()
	err := f.Parse(args)
	run := map[string]action{"list": list, "verify": verify}[f.Arg(0)]
	switch {
	case err != nil:
	case run == nil || f.NArg() != 2:
		err = errors.New("expected list URL, verify URL or base")
	case f.Arg(0) == "list" && (f.Changed("since") || f.Changed("max-age")):
		err = errors.New("--since and --max-age are for verify")
	case o.maxAge < 0:
		err = errors.New("--max-age must not be negative")
	}
	switch {
	case errors.Is(err, pflag.ErrHelp):
		_ = help.Write(stdout, help.Page{Text: introduction, Commands: commands, Flags: help.OfPFlags(f)})
		return 0
	case err != nil:
		_, _ = fmt.Fprintf(stderr, "sluice archive: %v\nSee sluice archive --help.\n", err)
		return exitUsage
	}
	o.source.URL = f.Arg(1)
	o.source.Progress = func(step string, _, total int64) {
		if total == 0 { // a retry
			_, _ = fmt.Fprintln(stderr, step)
		}
	}
	if err := run(ctx, o, stdout); err != nil {
		_, _ = fmt.Fprintf(stderr, "sluice archive: %v\n", err)
		return exitFailed
	}
	return 0
}

func list(ctx context.Context, o options, out io.Writer) error {
	histories, err := o.source.List(ctx)
	if err != nil {
		return err
	}
	if o.output == adminclient.JSON {
		return adminclient.PrintJSON(out, listing(histories))
	}
	var blocks []string
	for _, h := range histories {
		blocks = append(blocks, describe(h))
	}
	_, err = io.WriteString(out, strings.Join(blocks, "\n"))
	return err
}

func describe(h replay.History) string {
	var text strings.Builder
	table := tabwriter.NewWriter(&text, 0, 0, 2, ' ', 0) // writing to memory cannot fail
	_, _ = fmt.Fprintf(table, "History %s of cluster %x\n", h.Name, h.ClusterID)
	_, _ = fmt.Fprintln(table, "FIRST REVISION\tLAST REVISION\tFROM\tTO\tBASES\tAPPLY VERSION")
	for _, r := range h.Ranges {
		_, _ = fmt.Fprintf(table, "%d\t%d\t%s\t%s\t%d\t%d\n", r.First.Revision, r.Last.Revision,
			r.First.Stamp(), r.Last.Stamp(), r.Bases, r.First.ApplyVersion)
	}
	for _, use := range h.Keys {
		switch from := use.From.Revision; use.Fingerprint {
		case "": // an older release has written it
		case "none":
			_, _ = fmt.Fprintf(table, "From revision %d: not encrypted\n", from)
		default:
			_, _ = fmt.Fprintf(table, "From revision %d: encrypted for the keys that end in %s\n",
				from, strings.ReplaceAll(use.Fingerprint, ".", ", "))
		}
	}
	for _, hole := range h.Holes {
		_, _ = fmt.Fprintf(table, "Warning: %v\n", hole)
	}
	_ = table.Flush()
	return text.String()
}

func verify(ctx context.Context, o options, out io.Writer) error {
	if o.output != adminclient.JSON {
		return verifyChains(ctx, o, out, func(replay.Verdict) {})
	}
	report := verification{Chains: []jsonChain{}}
	err := verifyChains(ctx, o, io.Discard, report.add)
	report.OK = err == nil
	if err != nil {
		report.Error = err.Error()
	}
	return cmp.Or(err, adminclient.PrintJSON(out, report))
}

// verifyChains describes each chain on out, and passes it to visit.
func verifyChains(ctx context.Context, o options, out io.Writer, visit func(replay.Verdict)) error {
	if o.maxAge > 0 { // only the timeline that a restore would use counts; another cluster's may be the fresh one
		chosen, err := replay.Chosen(ctx, o.source)
		if err != nil {
			return err
		}
		o.source.History = chosen
	}
	var previous replay.Verdict
	var newest time.Time
	problems := 0
	err := replay.VerifyIdle(ctx, o.source, o.since, func(v replay.Verdict, idleUntil time.Time) {
		visit(v)
		text := ""
		if v.History != previous.History {
			text = "History " + v.History + "\n"
		} else if v.Err == nil && v.Last.Revision+1 < previous.First.Revision {
			text = fmt.Sprintf("gap     revisions %d to %d were not archived\n", v.Last.Revision+1, previous.First.Revision-1)
		}
		previous = v
		if v.Last.Index != 0 {
			text += fmt.Sprintf("ok      revisions %d to %d, %s to %s\n",
				v.First.Revision, v.Last.Revision, v.First.Stamp(), v.Last.Stamp())
		}
		for _, at := range []time.Time{v.Last.Time, idleUntil} {
			if at.After(newest) && time.Until(at) < o.maxAge { // or else a clock was wrong
				newest = at
			}
		}
		if v.Err != nil {
			problems++
			text += fmt.Sprintf("FAILED  %v\n", v.Err)
		}
		_, _ = io.WriteString(out, text) // the exit status has the result
	})
	switch {
	case err != nil:
		return err
	case problems > 0:
		return errors.New("the archive is incomplete or damaged")
	case o.maxAge > 0 && time.Since(newest) > o.maxAge:
		return fmt.Errorf("the archive has no restorable point from the last %v", o.maxAge)
	}
	return nil
}
