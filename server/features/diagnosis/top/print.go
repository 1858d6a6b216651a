package top

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"sluice/internal/calls"
	"sluice/internal/loads"
	"sluice/internal/text"
	"sluice/server/cli/terminal"
)

type column struct {
	name, unit string
	value      func(loads.Load) float64
	format     func(float64) string
}

// columns ends with holdings columns that are no rates.
var columns = []column{
	{"READS", "/s", func(l loads.Load) float64 { return l.Reads }, Number},
	{"WRITES", "/s", func(l loads.Load) float64 { return l.Writes }, Number},
	{"OTHER", "/s", func(l loads.Load) float64 { return l.Requests - l.Reads - l.Writes }, Number},
	{"IN", "/s", func(l loads.Load) float64 { return l.Received }, size},
	{"OUT", "/s", func(l loads.Load) float64 { return l.Sent }, size},
	{"TIME", "/s", func(l loads.Load) float64 { return l.Seconds }, Duration},
	{"WATCHERS", "", func(l loads.Load) float64 { return l.Watchers }, Number},
	{"LEASES", "", func(l loads.Load) float64 { return l.Leases }, Number},
}

const holdings = 2

// Number formats a rate or count for a table. It is empty for about zero.
func Number(n float64) string {
	if n < 0.05 {
		return ""
	}
	return strings.TrimSpace(text.Amount(n, ""))
}

// Duration is like Number, for seconds.
func Duration(seconds float64) string {
	if seconds <= 0 {
		return ""
	}
	return calls.Duration(seconds)
}

func size(bytes float64) string {
	if bytes < 1 {
		return ""
	}
	return text.Bytes(int64(bytes))
}

// text formats as many rows as the screen holds. The rest are added to (others).
func (o *options) text(c *Cluster, screen terminal.Size) string {
	for rows := o.limit; ; rows-- {
		out := o.clusterText(trim(c, rows), screen)
		if rows <= 1 || screen.Holds(out) {
			return out
		}
	}
}

// nameColumnsMin is the width up to which names take the place of figures on a narrow screen.
const nameColumnsMin = 32

// narrowTables leaves out columns until the names have room: first the empty ones, and never the sorted one.
func (o *options) narrowTables(r loads.Report, screen terminal.Size) string {
	rows, nameWidth := slices.Concat(r.Users.Rows, r.Hosts.Rows, r.Prefixes.Rows), 0
	for _, row := range rows {
		nameWidth = max(nameWidth, utf8.RuneCountInString(text.Printable(row.Name)))
	}
	var spare []string
	for _, c := range slices.Backward(columns) {
		if !slices.ContainsFunc(rows, func(row loads.Row) bool { return c.format(c.value(row.Load)) != "" }) {
			spare = append(spare, c.name)
		}
	}
	shown := slices.Clone(columns)
	out := tables(r, shown)
	for _, name := range append(spare, "OTHER", "LEASES", "IN", "WATCHERS", "OUT", "TIME") {
		heading, _, _ := strings.Cut(out, "\n")
		if strings.LastIndex(heading, " ")+1+min(max(nameWidth, len("(others)")), nameColumnsMin) <= screen.Columns {
			break
		}
		if len(shown) > 1 && (o.sort == nil || o.sort.name != name) {
			shown = slices.DeleteFunc(shown, func(c column) bool { return c.name == name })
			out = tables(r, shown)
		}
	}
	lines := strings.Split(out, "\n")
	for i, line := range lines {
		lines[i] = screen.Clip(line)
	}
	return strings.Join(lines, "\n")
}

func (o *options) clusterText(c *Cluster, screen terminal.Size) string {
	out := fmt.Sprintf("Load of all members in the %.0f s before %s\n\n", c.Seconds, c.At.Local().Format(time.TimeOnly))
	none := "No client has made a request.\n"
	if o.by == "user" {
		none = "No client with a user or a certificate has made a request.\n"
	}
	var notes []string
	if len(c.Missing) > 0 {
		notes = append(notes, "Not counted: the clients of "+text.List(c.Missing)+" (unreachable, etcd or an older Sluice).")
	}
	if c.UnknownLeases > 0 {
		notes = append(notes, fmt.Sprintf("Leases whose client is not known: %d.", c.UnknownLeases))
	}
	if c.KeysHidden {
		notes = append(notes, "Key prefixes need the root role.")
	}
	out += cmp.Or(o.narrowTables(c.Report, screen), none)
	if notes != nil {
		out += "\n" + text.Wrap("", "", text.Printable(strings.Join(notes, " ")))
	}
	return out
}

// Rates formats the tables of a report that has no watchers or leases. It is empty if they have no rows.
func Rates(r loads.Report) string { return tables(r, columns[:len(columns)-holdings]) }

// tables has the names last, because they can be long.
func tables(r loads.Report, shown []column) string {
	var rows [][]string
	var headings []int
	add := func(l loads.Load, estimated bool, name string) {
		var row []string
		for _, c := range shown {
			row = append(row, c.format(c.value(l)))
		}
		if estimated {
			row[0] = "~ " + cmp.Or(row[0], "-")
		}
		rows = append(rows, append(row, name))
	}
	for i, t := range []loads.Table{r.Users, r.Hosts, r.Prefixes} {
		if len(t.Rows) == 0 {
			continue
		}
		var heading []string
		for _, c := range shown {
			heading = append(heading, c.name+c.unit)
		}
		headings, rows = append(headings, len(rows)), append(rows, append(heading, []string{"USER", "HOST", "PREFIX"}[i]))
		for _, row := range t.Rows {
			add(row.Load, row.Estimated, row.Name)
		}
		if t.Others != (loads.Load{}) {
			add(t.Others, slices.ContainsFunc(t.Rows, func(r loads.Row) bool { return r.Estimated }), "(others)")
		}
	}
	lines := strings.SplitAfter(text.Table(rows), "\n")
	for _, i := range headings[min(len(headings), 1):] {
		lines[i] = "\n" + lines[i]
	}
	return strings.Join(lines, "")
}
