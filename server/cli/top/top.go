// Package top is the command sluice top.
package top

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/signal"
	"slices"
	"strings"
	"syscall"
	"time"

	"golang.org/x/term"

	"sluice/internal/help"
	"sluice/internal/sleep"
	"sluice/internal/text"
	"sluice/server/admin"
	"sluice/server/diagnosis/top"
	"sluice/server/internal/adminclient"
	"sluice/server/internal/loads"
	"sluice/server/internal/redact"
)

// Verb and Summary name and describe the command.
const (
	Verb    = "top"
	Summary = "Show which users, hosts and key prefixes load a running cluster."
)

const (
	refreshEvery = 2 * time.Second
	clearScreen  = "\x1b[H\x1b[2J"
)

var helpPage = help.Page{
	Text: `Usage: sluice top [flags]

Lists the heaviest users, hosts and key prefixes of all members, with their rates in the last 10 to
15 seconds. It refreshes in a terminal, and prints once into a pipe or as JSON.

TIME is the time that a row's calls spend in the members in each second. OTHER counts requests such
as renewals. A row that begins with ~ is an estimate.`,
	Flags: []help.Flag{
		{Name: "by", Value: "WHAT", Help: "list only by user, host or prefix"},
		{Name: "sort", Value: "COLUMN", Help: "sort by reads, writes, other, in, out, time, watchers or leases"},
		{Name: "limit", Value: "N", Help: "list at most N rows in each table, up to 128 (5, or 20 with --by)"},
	},
}

type options struct {
	adminclient.Flags
	by    string
	sort  *column // nil keeps the order of the members
	limit int
}

// Run runs the command and returns its exit status. args are those after the verb.
func Run(ctx context.Context, args, environ []string, stdout, stderr io.Writer) int {
	o, err := parse(args, environ)
	return adminclient.Execute(Verb, helpPage, err, stdout, stderr, func(stderr io.Writer) error {
		return o.show(ctx, stdout, stderr)
	})
}

func parse(args, environ []string) (o options, err error) {
	flags := flag.NewFlagSet(Verb, flag.ContinueOnError)
	flags.StringVar(&o.by, "by", "", "")
	flags.IntVar(&o.limit, "limit", 0, "")
	flags.Func("sort", "", func(name string) error {
		i := slices.IndexFunc(columns, func(c column) bool { return strings.EqualFold(c.name, name) })
		if i < 0 {
			return errors.New("want reads, writes, other, in, out, time, watchers or leases")
		}
		o.sort = &columns[i]
		return nil
	})
	rest, err := o.Parse(flags, args, environ)
	switch {
	case err != nil:
		return o, err
	case len(rest) > 0:
		return o, fmt.Errorf("unexpected argument %q", rest[0])
	case !slices.Contains([]string{"", "user", "host", "prefix"}, o.by):
		return o, fmt.Errorf("--by %q: want user, host or prefix", o.by)
	case o.limit < 0 || o.limit > loads.RowsMax:
		return o, fmt.Errorf("--limit must be between 1 and %d, or 0 for the default", loads.RowsMax)
	case o.by != "":
		o.limit = cmp.Or(o.limit, 20)
	}
	o.limit = cmp.Or(o.limit, 5)
	return o, nil
}

// show prints the load once, or in a terminal until it is interrupted. Only the first request ends it by failing.
func (o *options) show(ctx context.Context, out, prompt io.Writer) error {
	client, err := o.Connect(prompt)
	if err != nil {
		return err
	}
	defer client.Close()
	screen, err := o.fetch(ctx, client)
	if err != nil {
		return err
	}
	file, isFile := out.(*os.File)
	if !isFile || !term.IsTerminal(int(file.Fd())) || o.Output == adminclient.JSON {
		_, err = io.WriteString(out, screen)
		return err
	}
	ctx, stop := signal.NotifyContext(ctx, syscall.SIGINT, syscall.SIGTERM)
	defer stop()
	for ctx.Err() == nil {
		_, err = io.WriteString(out, clearScreen+screen)
		if err != nil || !sleep.For(ctx, refreshEvery) {
			return err
		}
		screen, err = o.fetch(ctx, client)
		if err != nil {
			screen = text.PrintableLines(redact.Text(err.Error())) + "\n"
		}
	}
	return nil
}

func (o *options) fetch(ctx context.Context, client *adminclient.Client) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, o.Timeout)
	defer cancel()
	c, err := adminclient.Get(ctx, client, admin.TopPath, func(c *top.Cluster) bool { return c.Seconds > 0 })
	if err != nil {
		return "", err
	}
	if c.KeysHidden && o.by == "prefix" {
		return "", errors.New("key prefixes need the root role")
	}
	for name, table := range map[string]*loads.Table{"user": &c.Users, "host": &c.Hosts, "prefix": &c.Prefixes} {
		if o.sort != nil {
			slices.SortStableFunc(table.Rows,
				func(a, b loads.Row) int { return cmp.Compare(o.sort.value(b.Load), o.sort.value(a.Load)) })
		}
		*table = table.Trim(o.limit)
		if o.by != "" && o.by != name {
			*table = loads.Table{Rows: []loads.Row{}}
		}
	}
	if o.Output == adminclient.JSON {
		return text.JSON(c, true)
	}
	return clusterText(c, o.by), nil
}
