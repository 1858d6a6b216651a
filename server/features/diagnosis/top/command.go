package top

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"sluice/internal/loads"
	"sluice/internal/text"
	"sluice/server/access/redact"
	"sluice/server/admin"
	"sluice/server/admin/adminclient"
	"sluice/server/cli/cmdline"
	"sluice/server/cli/terminal"
)

const description = `Usage: sluice top [flags]

Lists the heaviest users, hosts and key prefixes of all members, with their rates in the last 10 to
15 seconds. It refreshes in a terminal, and prints once into a pipe or as JSON. A small terminal
shows fewer rows and columns. A client without a user is listed by its certificate, as in CN=vault.

TIME is the time that a row's calls spend in the members in each second. OTHER counts requests such
as renewals. A row that begins with ~ is an estimate.`

type options struct {
	adminclient.Flags
	by    string
	sort  *column // nil keeps the order of the members
	limit int
}

// Command returns sluice top.
func Command() *cobra.Command {
	var o options
	cmd := &cobra.Command{
		Use: "top", Short: "Show which users, hosts and key prefixes load a running cluster.", Long: description,
		Args: cobra.MatchAll(o.Load, cmdline.NoArgs, o.check),
		RunE: func(cmd *cobra.Command, _ []string) error {
			return o.show(cmd.Context(), cmd.OutOrStdout(), cmd.ErrOrStderr())
		},
	}
	const columnNames = "reads, writes, other, in, out, time, watchers or leases"
	flags := cmd.Flags()
	flags.StringVar(&o.by, "by", "", "list only this `table`: user, host or prefix")
	flags.Func("sort", "sort by this `column`: "+columnNames, func(name string) error {
		i := slices.IndexFunc(columns, func(c column) bool { return strings.EqualFold(c.name, name) })
		if i < 0 {
			return errors.New("want " + columnNames)
		}
		o.sort = &columns[i]
		return nil
	})
	flags.IntVar(&o.limit, "limit", 0, "list at most `N` rows in each table, up to 128 (5, or 20 with --by)")
	o.Register(cmd)
	return cmd
}

func (o *options) check(*cobra.Command, []string) error {
	switch {
	case !slices.Contains([]string{"", "user", "host", "prefix"}, o.by):
		return fmt.Errorf("--by %q: want user, host or prefix", o.by)
	case o.limit < 0 || o.limit > loads.RowsMax:
		return fmt.Errorf("--limit must be between 1 and %d, or 0 for the default", loads.RowsMax)
	case o.by != "":
		o.limit = cmp.Or(o.limit, 20)
	}
	o.limit = cmp.Or(o.limit, 5)
	return nil
}

// show prints the load once, or in a terminal until it is interrupted. Only the first request ends it by failing.
func (o *options) show(ctx context.Context, out, prompt io.Writer) error {
	client, err := o.Connect(prompt)
	if err != nil {
		return err
	}
	defer client.Close()
	first, err := o.fetch(ctx, client)
	switch {
	case err != nil:
		return err
	case o.Output == adminclient.JSON || !terminal.Is(out):
		return adminclient.Print(out, o.Output, trim(first, o.limit),
			func(*Cluster) string { return o.text(first, terminal.Unlimited) })
	}
	return terminal.Watch(ctx, out, terminal.IsScreen(out), func(ctx context.Context) terminal.Frame {
		c, err := first, error(nil)
		first = nil
		if c == nil {
			c, err = o.fetch(ctx, client)
		}
		return func(size terminal.Size) string {
			switch {
			case err != nil:
				return text.PrintableLines(redact.Text(err.Error())) + "\n"
			case size == terminal.Unlimited:
				return o.text(c, size) + "\n"
			}
			return o.text(c, size)
		}
	})
}

// fetch returns the chosen tables, sorted.
func (o *options) fetch(ctx context.Context, client *adminclient.Client) (*Cluster, error) {
	ctx, cancel := context.WithTimeout(ctx, o.Timeout)
	defer cancel()
	c, err := adminclient.Get(ctx, client, admin.TopPath, func(c *Cluster) bool { return c.Seconds > 0 })
	if err != nil {
		return nil, err
	}
	if c.KeysHidden && o.by == "prefix" {
		return nil, errors.New("key prefixes need the root role")
	}
	for name, table := range map[string]*loads.Table{"user": &c.Users, "host": &c.Hosts, "prefix": &c.Prefixes} {
		if o.sort != nil {
			slices.SortStableFunc(table.Rows,
				func(a, b loads.Row) int { return cmp.Compare(o.sort.value(b.Load), o.sort.value(a.Load)) })
		}
		if o.by != "" && o.by != name {
			*table = loads.Table{Rows: []loads.Row{}}
		}
	}
	return c, nil
}

// trim returns a copy of c with at most rowsMax rows in each table.
func trim(c *Cluster, rowsMax int) *Cluster {
	out := *c
	out.Users, out.Hosts, out.Prefixes = c.Users.Trim(rowsMax), c.Hosts.Trim(rowsMax), c.Prefixes.Trim(rowsMax)
	return &out
}
