// Package command is the command sluice usage.
package command

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/url"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"sluice/server/admin"
	"sluice/server/admin/adminclient"
	"sluice/server/features/quotas/usage"
)

const description = `Usage: sluice usage [flags]        for a running member
       sluice usage FILE [flags]   for a snapshot of Sluice or etcd, which is only read

Lists keys, live bytes and history bytes by prefix, largest first. A row includes the indented rows
below it. A running member also shows recent writes and its prefix quotas.`

type options struct {
	adminclient.Flags
	query usage.Query
	file  string
}

// Usage returns sluice usage.
func Usage() *cobra.Command {
	var o options
	cmd := &cobra.Command{
		Use: "usage", Short: "List keys, bytes and writes by prefix, for a running member or a backup.",
		Long: description, Args: cobra.MatchAll(o.Load, o.check),
		RunE: func(cmd *cobra.Command, _ []string) error {
			report, err := o.report(cmd.Context(), cmd.ErrOrStderr())
			if err != nil {
				return err
			}
			return adminclient.Print(cmd.OutOrStdout(), o.Output, report, table)
		},
	}
	flags := cmd.Flags()
	flags.Func("prefix", "list only keys with this `prefix`; it may be quoted as in the output",
		func(value string) (err error) {
			o.query.Prefix = value
			if strings.HasPrefix(value, `"`) {
				o.query.Prefix, err = strconv.Unquote(value)
			}
			return err
		})
	flags.IntVar(&o.query.Depth, "depth", 0, "list `N` levels; by default, large and busy prefixes are broken down")
	flags.IntVar(&o.query.Limit, "limit", 0, "list at most `N` rows (40)")
	o.Register(cmd)
	return cmd
}

func (o *options) check(_ *cobra.Command, files []string) error {
	switch {
	case len(files) > 1:
		return fmt.Errorf("unexpected argument %q", files[1])
	case len(files) == 1 && files[0] == "":
		return errors.New("the file name is empty")
	case len(files) == 1 && o.Endpoint != "":
		return errors.New("give either a file or --endpoint")
	case len(files) == 1:
		o.file = files[0]
	}
	return o.query.Check()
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
