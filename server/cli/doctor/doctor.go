// Package doctor is the command sluice doctor.
package doctor

import (
	"errors"

	"github.com/spf13/cobra"

	"sluice/internal/help"
	"sluice/internal/text"
	"sluice/runtime/doctor"
	"sluice/server/admin/adminclient"
	"sluice/server/cli/cmdline"
)

const (
	exitDamaged     = 1
	exitNotExamined = 2
)

const description = `Usage: sluice doctor --data-dir DIR [--wal-dir DIR] [-w json]

Checks the files of a stopped member without changing them. Reports what is damaged, what is
intact and what to run.`

const exitStatuses = `Exit status:
  0   the directory is sound, or has only what a crash leaves and a start repairs
  1   it is damaged, or the member is fenced or removed
  2   it could not be examined: wrong arguments, a running member, no permission or a newer release`

type options struct {
	dataDir, walDir string
	output          adminclient.Output
}

// Command returns sluice doctor.
func Command() *cobra.Command {
	var o options
	cmd := &cobra.Command{
		Use: "doctor", Short: "Check the data directory of a stopped member.", Long: description,
		Annotations: map[string]string{help.Notes: exitStatuses},
		Args:        cobra.MatchAll(cmdline.NoArgs, o.check), RunE: o.run,
	}
	cmd.Flags().StringVar(&o.dataDir, "data-dir", "", "the member's data `directory` (ETCD_DATA_DIR)")
	cmd.Flags().StringVar(&o.walDir, "wal-dir", "",
		"its write-ahead log `directory`, if it has a separate one (ETCD_WAL_DIR)")
	o.output.Register(cmd)
	return cmd
}

func (o *options) check(cmd *cobra.Command, _ []string) error {
	if !cmd.Flags().Changed("data-dir") {
		o.dataDir = cmdline.Getenv(cmd, "ETCD_DATA_DIR")
	}
	if !cmd.Flags().Changed("wal-dir") {
		o.walDir = cmdline.Getenv(cmd, "ETCD_WAL_DIR")
	}
	if o.dataDir == "" {
		return errors.New("--data-dir is required")
	}
	return nil
}

func (o *options) run(cmd *cobra.Command, _ []string) error {
	report, err := doctor.Examine(cmd.Context(), o.dataDir, o.walDir)
	if err == nil {
		err = adminclient.Print(cmd.OutOrStdout(), o.output, report, plain)
	}
	switch {
	case err != nil:
		return cmdline.Exit{Code: exitNotExamined, Err: err}
	case !report.Sound():
		return cmdline.Exit{Code: exitDamaged}
	}
	return nil
}

// plain returns the report as text, which can name members.
func plain(report doctor.Report) string { return text.PrintableLines(report.String()) }
