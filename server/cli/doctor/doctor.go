// Package doctor is the command sluice doctor.
package doctor

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"

	"sluice/internal/help"
	"sluice/internal/text"
	"sluice/runtime/doctor"
	"sluice/server/admin/adminclient"
)

// Verb is the name of the command.
const Verb = "doctor"

const (
	exitSound       = 0
	exitDamaged     = 1
	exitNotExamined = 2
)

var helpPage = help.Page{
	Text: `Usage: sluice doctor --data-dir DIR [--wal-dir DIR] [-w json]

Checks the files of a stopped member without changing them. Reports what is damaged, what is
intact and what to run.`,
	Flags: []help.Flag{
		{Name: "data-dir", Value: "DIR", Help: "the member's data directory (ETCD_DATA_DIR)"},
		{Name: "wal-dir", Value: "DIR", Help: "its write-ahead log directory, if it has a separate one (ETCD_WAL_DIR)"},
		adminclient.OutputFlag,
	},
	Notes: `Exit status:
  0   the directory is sound, or has only what a crash leaves and a start repairs
  1   it is damaged, or the member is fenced or removed
  2   it could not be examined: wrong arguments, a running member, no permission or a newer release`,
}

// Run runs the command and returns its exit code. args are the arguments after the verb.
func Run(ctx context.Context, args, environ []string, stdout, stderr io.Writer) int {
	fail := func(err error) int {
		_, _ = fmt.Fprintf(stderr, "sluice doctor: %s\n", text.PrintableLines(err.Error()))
		return exitNotExamined
	}
	o, err := parse(args, environ)
	if errors.Is(err, flag.ErrHelp) {
		_ = help.Write(stdout, helpPage)
		return 0
	}
	if err != nil {
		return fail(fmt.Errorf("%w; see sluice doctor --help", err))
	}
	report, err := doctor.Examine(ctx, o.dataDir, o.walDir)
	if err == nil {
		err = adminclient.Print(stdout, o.output, report, plain)
	}
	switch {
	case err != nil:
		return fail(err)
	case !report.Sound():
		return exitDamaged
	}
	return exitSound
}

// plain returns the report as text, which can name members.
func plain(report doctor.Report) string { return text.PrintableLines(report.String()) }

type options struct {
	dataDir, walDir string
	output          adminclient.Output
}

func parse(args, environ []string) (o options, err error) {
	flags := flag.NewFlagSet(Verb, flag.ContinueOnError)
	flags.SetOutput(io.Discard)
	flags.StringVar(&o.dataDir, "data-dir", adminclient.Getenv(environ, "ETCD_DATA_DIR"), "")
	flags.StringVar(&o.walDir, "wal-dir", adminclient.Getenv(environ, "ETCD_WAL_DIR"), "")
	o.output.Register(flags)
	switch err = flags.Parse(args); {
	case err != nil:
	case flags.NArg() > 0:
		err = fmt.Errorf("unexpected argument %q", flags.Arg(0))
	case o.dataDir == "":
		err = errors.New("--data-dir is required")
	}
	return o, err
}
