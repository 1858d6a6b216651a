package archive

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"net/http"
	"time"

	"sluice/internal/help"
	"sluice/internal/sleep"
	"sluice/internal/text"
	"sluice/server/admin"
	"sluice/server/admin/adminclient"
	"sluice/server/report"
)

var baseHelp = help.Page{
	Text: `Usage: sluice archive base [flags]

Makes a running cluster upload a base snapshot to its archive now, and waits until that is complete.
Any member with --archive-url can be asked. Without authentication, only --data-dir is accepted.
The request stays in force if the command is interrupted or the upload fails.`,
}

const pollInterval = 500 * time.Millisecond

func runBase(ctx context.Context, args, environ []string, stdout, stderr io.Writer) int {
	flags := adminclient.Flags{Changes: true}
	rest, err := flags.Parse(flag.NewFlagSet(Verb, flag.ContinueOnError), args, environ)
	if err == nil && len(rest) > 0 {
		err = fmt.Errorf("unexpected argument %q: base talks to a member, not to the store", rest[0])
	}
	return adminclient.Execute(Verb+" base", baseHelp, err, stdout, stderr, func(stderr io.Writer) error {
		index, err := takeBase(ctx, flags, stderr)
		if err != nil {
			return err
		}
		text := "The base snapshot is archived.\n"
		if flags.Output == adminclient.JSON {
			text = fmt.Sprintf("{\"index\": %d}\n", index)
		}
		_, _ = io.WriteString(stdout, text) // it has succeeded regardless
		return nil
	})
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
