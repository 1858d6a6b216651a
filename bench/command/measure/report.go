package measure

import (
	"cmp"
	"fmt"
	"strings"

	"sluice/bench/report/term"
)

func number1(v float64) string { return fmt.Sprintf("%.1f", v) }

func number0(v float64) string { return fmt.Sprintf("%.0f", v) }

// runTable has a row for each run, with the servers' costs where they are known.
func runTable(runs []Run) term.Table {
	t := term.Table{Head: []string{"workload", "ops/s", "p50 us", "p99 us", "p99.9 us"}, Keys: 1}
	metered := false
	for _, r := range runs {
		row := []string{r.Workload, number0(r.Rate), number0(r.P50), number0(r.P99), number0(r.P999)}
		if r.Allocs > 0 {
			metered = true
			row = append(row, number1(r.CPU), number0(r.Allocs), fmt.Sprintf("%.3f", r.Fsyncs), number0(r.Resident))
		}
		t.Rows = append(t.Rows, row)
		if w := r.Writes; w != nil {
			t.Rows = append(t.Rows, []string{"its puts", number0(w.Rate), number0(w.P50), number0(w.P99), number0(w.P999)})
		}
	}
	if metered {
		t.Head = append(t.Head, "server CPU us/op", "allocs/op", "fsyncs/op", "RSS MiB")
	}
	return t
}

// flowTables show how long each stage of a member worked on a batch, and the waits in its mailboxes
// and at its gates.
func flowTables(f Flow) []term.Table {
	stages := term.Table{Head: []string{"stage", "batches", "items/batch", "service us/batch", "busy s"}, Keys: 1}
	for _, s := range f.Stages {
		stages.Rows = append(stages.Rows, []string{
			s.Name, number0(s.Batches), number1(s.Items / s.Batches), number1(s.Service), fmt.Sprintf("%.3f", s.Busy),
		})
	}
	boxes := term.Table{Head: []string{"mailbox", "sized by", "messages", "wait us", "blocked", "rejected"}, Keys: 2}
	for _, m := range f.Mailboxes {
		boxes.Rows = append(boxes.Rows, []string{
			m.Name, cmp.Or(strings.Join(m.Settings, " "), "-"), number0(m.Messages), number0(m.Wait),
			number0(m.Blocked), number0(m.Rejected),
		})
	}
	if len(f.Gates) == 0 {
		return []term.Table{stages, boxes}
	}
	gates := term.Table{Head: []string{"gate", "waits", "wait us", "closed s"}, Keys: 1}
	for _, g := range f.Gates {
		gates.Rows = append(gates.Rows, []string{g.Name, number0(g.Held), number0(g.Wait), fmt.Sprintf("%.3f", g.Closed)})
	}
	return []term.Table{stages, boxes, gates}
}
