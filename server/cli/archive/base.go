package archive

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"time"

	"github.com/spf13/cobra"

	"sluice/internal/sleep"
	"sluice/internal/text"
	"sluice/server/admin"
	"sluice/server/admin/adminclient"
	"sluice/server/cli/cmdline"
	"sluice/server/report"
)

const baseHelp = `Usage: sluice archive base [flags]

Makes a running cluster upload a base snapshot to its archive now, and waits until that is complete.
Any member with --archive-url can be asked. Without authentication, only --data-dir is accepted.
The request stays in force if the command is interrupted or the upload fails.`

const pollInterval = 500 * time.Millisecond

func baseCommand() *cobra.Command {
	flags := adminclient.Flags{Changes: true}
	cmd := &cobra.Command{
		Use: "base", Short: "make a running cluster upload a base snapshot now", Long: baseHelp,
		Args: func(cmd *cobra.Command, args []string) error {
			if len(args) > 0 {
				return fmt.Errorf("unexpected argument %q: base talks to a member, not to the store", args[0])
			}
			return flags.Load(cmd, args)
		},
		RunE: func(cmd *cobra.Command, _ []string) error {
			ctx, stop := cmdline.Interruptible(cmd.Context())
			defer stop()
			switch index, err := takeBase(ctx, flags, cmd.ErrOrStderr()); {
			case err != nil:
				return err
			case flags.Output == adminclient.JSON:
				cmd.Printf("{\"index\": %d}\n", index)
			default:
				cmd.Println("The base snapshot is archived.")
			}
			return nil
		},
	}
	flags.Register(cmd)
	return cmd
}

func takeBase(ctx context.Context, flags adminclient.Flags, stderr io.Writer) (index uint64, err error) {
	client, err := flags.Connect(stderr)
	if err != nil {
		return 0, err
	}
	defer client.Close()
	call, cancel := context.WithTimeout(ctx, flags.Timeout)
	defer cancel()
	if _, err := client.Cluster(call); err != nil { // it finds the endpoint that responds
		return 0, err
	}
	requested, err := adminclient.Send[admin.ArchiveBase](call, client.Used, http.MethodPut, admin.ArchiveBasePath, nil)
	if err != nil {
		return 0, err
	}
	_, _ = fmt.Fprintln(stderr, "Waiting for the upload")
	for {
		if !sleep.For(ctx, pollInterval) {
			return 0, errors.New("interrupted; the cluster still takes the base snapshot")
		}
		if done, err := baseDone(ctx, client, flags.Timeout, requested.Index); done || err != nil {
			return requested.Index, err
		}
	}
}

// baseDone reports whether a base has the entry at index. It fails if no member is in a position to upload one.
func baseDone(ctx context.Context, client *adminclient.Client, timeout time.Duration, index uint64) (bool, error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	report, err := client.Cluster(ctx)
	if err != nil {
		return false, err
	}
	return baseOutcome(report.Cluster.Members, index)
}

func baseOutcome(members []report.Member, index uint64) (done bool, failure error) {
	var uploaderFails, uploaderWorks, anyWorks bool
	for _, m := range members {
		if m.Health == nil || m.Health.Archive == nil {
			continue
		}
		switch a := m.Health.Archive; {
		case a.BaseIndex >= index:
			return true, nil
		case a.BaseError == "":
			uploaderWorks, anyWorks = uploaderWorks || a.Uploading, true
		case !uploaderFails:
			uploaderFails = a.Uploading
			failure = fmt.Errorf("%s cannot upload it: %s; the request stays in force",
				text.Printable(m.Name), text.Printable(a.BaseError))
		}
	}
	if uploaderWorks || anyWorks && !uploaderFails {
		return false, nil
	}
	return false, failure
}
