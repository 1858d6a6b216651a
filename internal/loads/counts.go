package loads

import (
	"sluice/internal/calls"
)

const (
	// countedRowsMax bounds a table while it is being counted.
	countedRowsMax = 1024
	// RowsMax bounds a table that is kept or sent.
	RowsMax = 128
)

// counts is a table that is being counted.
type counts struct {
	rows   map[string]*Row
	others Load
}

// add counts a multiple of a load. It allocates only for a new name.
func (c *counts) add(name []byte, l Load, times float64) *Row {
	row := c.rows[string(name)]
	if row == nil {
		if len(c.rows) >= countedRowsMax {
			c.evict()
		}
		if c.rows == nil {
			c.rows = map[string]*Row{}
		}
		row = &Row{Name: string(name), Estimated: c.others != Load{}} // it may have been evicted before
		c.rows[row.Name] = row
	}
	row.add(l, times)
	row.Estimated = row.Estimated || times != 1
	return row
}

// evict removes the rows with up to twice the mean weight, which are at least half of them.
func (c *counts) evict() {
	var total float64
	for _, row := range c.rows {
		total += row.Weight()
	}
	limit := 2 * total / float64(len(c.rows))
	for name, row := range c.rows {
		if row.Weight() <= limit {
			c.others.add(row.Load, 1)
			delete(c.rows, name)
		}
	}
}

// table returns a copy with the heaviest rows, whose names are not yet quoted.
func (c *counts) table() Table {
	t := Table{Rows: make([]Row, 0, len(c.rows)), Others: c.others}
	for _, row := range c.rows {
		t.Rows = append(t.Rows, *row)
	}
	sortRows(t.Rows)
	return t.Trim(RowsMax)
}

// Source is who has caused a load, and for which key.
type Source struct {
	calls.Client
	Key []byte // nil if there is none
}

// The tables of a tally.
const (
	byUser = iota
	byHost
	byPrefix
	byClient // by host and name, with clientSeparator between them
	byWork   // the expensive calls, by method, host, prefix and name; Seconds is their working time
	dimensions
)

const clientSeparator = "\n" // no host has one

// tally counts loads in every dimension.
type tally [dimensions]counts

func (t *tally) add(from Source, l Load, times float64) {
	var buffer [320]byte // holds the longest name without an allocation
	client := from.AppendName(append(append(buffer[:0], from.Host...), clientSeparator...))
	t[byClient].add(client, l, times)
	t[byHost].add(client[:len(from.Host)], l, times)
	if name := client[len(from.Host)+len(clientSeparator):]; len(name) > 0 {
		t[byUser].add(name, l, times)
	}
	if from.Key != nil {
		t[byPrefix].add(calls.Prefix(from.Key), l, times)
	}
}

func (t *tally) tables() (tables [dimensions]Table) {
	for i := range t {
		tables[i] = t[i].table()
	}
	return tables
}

// reportOf quotes the names of tables, which it takes over.
func reportOf(tables [dimensions]Table) Report {
	for _, t := range tables {
		for i := range t.Rows {
			t.Rows[i].Name = quote(t.Rows[i].Name)
		}
	}
	return Report{Users: tables[byUser], Hosts: tables[byHost], Prefixes: tables[byPrefix]}
}

// Watchers returns a report of the watchers that each yields.
func Watchers(each func(yield func(Source))) Report {
	var t tally
	each(func(from Source) { t.add(from, Load{Watchers: 1}, 1) })
	return reportOf(t.tables())
}
