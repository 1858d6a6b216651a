// Package archive is the command sluice archive, and has the flags of all commands that read an archive.
package archive

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	"sluice/runtime/backup/archive/replay"
	"sluice/server/admin/adminclient"
	"sluice/server/cli/cmdline"
	"sluice/server/cli/timeparse"
)

const archiveHelp = `Usage: sluice archive list URL [flags]
       sluice archive verify URL|BACKUP [--since TIME] [--max-age DURATION] [flags]
       sluice archive base [flags]

` + urlHelp + `

The exit status is 0 on success, 1 if the archive is unreadable or verify finds a problem, and 2
for invalid arguments.`

const urlHelp = `URL is the --archive-url of a cluster: a directory or s3://bucket/prefix. list and verify neither
change the archive nor contact a cluster.`

const listHelp = `Usage: sluice archive list URL [flags]

Shows the ranges of revisions and times that sluice restore can restore. It reads only the names of
objects, and needs no key.

` + urlHelp

const verifyHelp = `Usage: sluice archive verify URL|BACKUP [--since TIME] [--max-age DURATION] [flags]

Downloads each chain, newest first, replays it as a restore would, and compares the result with the
next base snapshot. It needs room for one database in $TMPDIR.

BACKUP is a backup or a snapshot, or a --backup-dir, of which it takes the newest backup. It restores
that to $TMPDIR, and prints its revision, its number of keys and its hash.

` + urlHelp

// options are the flags of list and verify.
type options struct {
	source replay.Source
	since  time.Time
	maxAge time.Duration
	output adminclient.Output
}

// Command returns sluice archive.
func Command() *cobra.Command {
	cmd := &cobra.Command{
		Use: "archive", Short: "Verify a backup or a continuous archive, list one, or add a base snapshot.", Long: archiveHelp,
		Args: cobra.ArbitraryArgs,
		RunE: func(*cobra.Command, []string) error {
			return cmdline.UsageError{Err: errors.New("expected list URL, verify URL or base")}
		},
	}
	cmd.AddCommand(listCommand(), verifyCommand(), baseCommand())
	return cmd
}

func listCommand() *cobra.Command {
	cmd := &cobra.Command{Use: "list", Short: "show what can be restored", Long: listHelp}
	new(options).bind(cmd, list)
	return cmd
}

func verifyCommand() *cobra.Command {
	var o options
	cmd := &cobra.Command{Use: "verify", Short: "prove that an archive or a backup restores", Long: verifyHelp}
	cmd.Flags().Func("since", "Verify only what restores from this `time` on need, such as 24h, 7d or "+
		"2030-01-01T12:00:00Z", func(value string) (err error) {
		o.since, err = timeparse.Time(value, time.Now())
		return err
	})
	cmd.Flags().Func("max-age", "Fail if the newest restorable point is older than this `duration`",
		func(value string) (err error) {
			if o.maxAge, err = timeparse.Span(value); err == nil && o.maxAge < 0 {
				return errors.New("it must not be negative")
			}
			return err
		})
	o.bind(cmd, verify)
	return cmd
}

// bind makes cmd call read for the archive that its argument names.
func (o *options) bind(cmd *cobra.Command, read func(context.Context, options, io.Writer) error) {
	AddFlags(cmd.Flags(), &o.source)
	o.output.Register(cmd)
	cmd.Args = func(cmd *cobra.Command, args []string) error {
		if len(args) != 1 {
			return fmt.Errorf("expected %s URL", cmd.Name())
		}
		return nil
	}
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		ctx, stop := cmdline.Interruptible(cmd.Context())
		defer stop()
		o.source.URL = args[0]
		o.source.Progress = func(step string, _, total int64) {
			if total == 0 { // a retry
				cmd.PrintErrln(step)
			}
		}
		return read(ctx, *o, cmd.OutOrStdout())
	}
}
