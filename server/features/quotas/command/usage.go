// Package command is the command sluice usage.
package command

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"net/url"
	"strconv"
	"strings"

	"sluice/internal/help"
	"sluice/server/admin"
	"sluice/server/admin/adminclient"
	"sluice/server/features/quotas/usage"
)

// Verb is the name of the command.
const Verb = "usage"

// Summary describes the command in one line.
const Summary = "List keys, bytes and writes by prefix, for a running member or a backup."

var helpPage = help.Page{
	Text: `Usage: sluice usage [flags]        for a running member
       sluice usage FILE [flags]   for a snapshot of Sluice or etcd, which is only read

Lists keys, live bytes and history bytes by prefix, largest first. A row includes the indented rows
below it. A running member also shows recent writes and its prefix quotas.`,
	Flags: []help.Flag{
		{Name: "prefix", Value: "KEY", Help: "list only keys with this prefix; it may be quoted as in the output"},
		{Name: "depth", Value: "N", Help: "list N levels; by default, large and busy prefixes are broken down"},
		{Name: "limit", Value: "N", Help: "list at most N rows (40)"},
	},
}

type options struct {
	adminclient.Flags
	query usage.Query
	file  string
}

// Run runs the command and returns its exit code. args are the arguments after the verb.
func Run(ctx context.Context, args, environ []string, stdout, stderr io.Writer) int {
	o, err := parse(args, environ)
	return adminclient.Execute(Verb, helpPage, err, stdout, stderr, func(stderr io.Writer) error {
		report, err := o.report(ctx, stderr)
		if err != nil {
			return err
		}
		return adminclient.Print(stdout, o.Output, report, table)
	})
}

func parse(args, environ []string) (o options, err error) {
	flags := flag.NewFlagSet(Verb, flag.ContinueOnError)
	flags.Func("prefix", "", func(value string) (err error) {
		o.query.Prefix = value
		if strings.HasPrefix(value, `"`) {
			o.query.Prefix, err = strconv.Unquote(value)
		}
		return err
	})
	flags.IntVar(&o.query.Depth, "depth", 0, "")
	flags.IntVar(&o.query.Limit, "limit", 0, "")
	files, err := o.Parse(flags, args, environ)
	switch {
	case err != nil:
		return o, err
	case len(files) > 1:
		return o, fmt.Errorf("unexpected argument %q", files[1])
	case len(files) == 1 && files[0] == "":
		return o, errors.New("the file name is empty")
	case len(files) == 1 && o.Endpoint != "":
		return o, errors.New("give either a file or --endpoint")
	case len(files) == 1:
		o.file = files[0]
	}
	return o, o.query.Check()
}

func (o *options) report(ctx context.Context, prompt io.Writer) (*usage.Report, error) {
	if o.file != "" {
		report, err := usage.OfFile(ctx, o.file, o.query)
		return &report, err
	}
	client, err := o.Connect(prompt)
	if err != nil {
		return nil, err
	}
	defer client.Close()
	ctx, cancel := context.WithTimeout(ctx, o.Timeout)
	defer cancel()
	query := url.Values{
		"prefix": {o.query.Prefix}, "depth": {strconv.Itoa(o.query.Depth)}, "limit": {strconv.Itoa(o.query.Limit)},
	}
	return adminclient.Get(ctx, client, admin.UsagePath+"?"+query.Encode(),
		func(r *usage.Report) bool { return r.Revision > 0 })
}
