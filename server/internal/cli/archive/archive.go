// Package archive is the command sluice archive, and has the flags of all commands that read an archive.
package archive

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"text/tabwriter"

	"github.com/spf13/pflag"

	"sluice/internal/text"
	"sluice/runtime"
)

// The command's name and its line in the usage text.
const (
	Verb    = "archive"
	Summary = "List or verify a continuous archive."
)

const (
	exitFailed = 1
	exitUsage  = 2
)

const introduction = `Usage: sluice archive list URL [flags]
       sluice archive verify URL [flags]

URL is the --archive-url of a cluster: a directory or s3://bucket/prefix. Neither command changes
the archive or contacts a cluster.

list shows the ranges of revisions and times that sluice restore can restore. It reads only the
names of objects, and needs no key.

verify downloads every object of every chain and replays it as a restore would. It needs room for
one database in $TMPDIR.

The exit status is 0 on success, 1 if the archive is unreadable or verify finds a problem, and 2
for invalid arguments.

Flags:
`

type action func(context.Context, runtime.ArchiveSource, io.Writer) error

// Run runs the command with the arguments after its name, and returns the exit code.
func Run(args []string, stdout, stderr io.Writer) int {
	var source runtime.ArchiveSource
	f := pflag.NewFlagSet(Verb, pflag.ContinueOnError)
	f.SetOutput(io.Discard)
	f.SortFlags = false
	AddFlags(f, &source)
	err := f.Parse(args)
	run := map[string]action{"list": list, "verify": verify}[f.Arg(0)]
	if err == nil && (run == nil || f.NArg() != 2) {
		err = errors.New("expected list URL or verify URL")
	}
	switch {
	case errors.Is(err, pflag.ErrHelp):
		_, _ = io.WriteString(stdout, introduction+f.FlagUsagesWrapped(text.Columns))
		return 0
	case err != nil:
		_, _ = fmt.Fprintf(stderr, "sluice archive: %v\nSee sluice archive --help.\n", err)
		return exitUsage
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	context.AfterFunc(ctx, stop) // a second signal ends the process
	source.URL = f.Arg(1)
	if err := run(ctx, source, stdout); err != nil {
		_, _ = fmt.Fprintf(stderr, "sluice archive: %v\n", err)
		return exitFailed
	}
	return 0
}

func list(ctx context.Context, source runtime.ArchiveSource, out io.Writer) error {
	histories, err := source.List(ctx)
	if err != nil {
		return err
	}
	var blocks []string
	for _, h := range histories {
		blocks = append(blocks, describe(h))
	}
	_, err = io.WriteString(out, strings.Join(blocks, "\n"))
	return err
}

func describe(h runtime.ArchiveHistory) string {
	var text strings.Builder
	table := tabwriter.NewWriter(&text, 0, 0, 2, ' ', 0) // writing to memory cannot fail
	_, _ = fmt.Fprintf(table, "History %s of cluster %x\n", h.Name, h.ClusterID)
	_, _ = fmt.Fprintln(table, "FIRST REVISION\tLAST REVISION\tFROM\tTO\tBASES\tAPPLY VERSION")
	for _, r := range h.Ranges {
		_, _ = fmt.Fprintf(table, "%d\t%d\t%s\t%s\t%d\t%d\n", r.First.Revision, r.Last.Revision,
			r.First.Stamp(), r.Last.Stamp(), r.Bases, r.First.ApplyVersion)
	}
	for _, hole := range h.Holes {
		_, _ = fmt.Fprintf(table, "Warning: %v\n", hole)
	}
	_ = table.Flush()
	return text.String()
}

func verify(ctx context.Context, source runtime.ArchiveSource, out io.Writer) error {
	history, problems := "", 0
	err := source.Verify(ctx, func(v runtime.ArchiveVerdict) {
		text := ""
		if v.History != history {
			history, text = v.History, "History "+v.History+"\n"
		}
		if v.Last.Index != 0 {
			text += fmt.Sprintf("ok      revisions %d to %d, %s to %s\n",
				v.First.Revision, v.Last.Revision, v.First.Stamp(), v.Last.Stamp())
		}
		if v.Err != nil {
			problems++
			text += fmt.Sprintf("FAILED  %v\n", v.Err)
		}
		_, _ = io.WriteString(out, text) // the exit status has the result
	})
	if err == nil && problems > 0 {
		err = errors.New("the archive is incomplete or damaged")
	}
	return err
}
