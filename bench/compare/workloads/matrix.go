package workloads

import (
	"sluice/bench/compare/workloads/workload"
	"sluice/bench/report/term"
)

// matrixRow is one kind of short request.
type matrixRow struct {
	name                           string
	quiet, beside, slower, slower3 workload.Metric
}

var matrixRows = [...]matrixRow{
	{"put", workload.PutQuiet99, workload.PutBeside99, workload.PutSlower99, workload.PutSlower3},
	{"get", workload.GetQuiet99, workload.GetBeside99, workload.GetSlower99, workload.GetSlower3},
}

// printMatrix shows how much each long operation slows down short requests. etcd's verdicts are in parentheses,
// because the gates do not apply to it.
func printMatrix(w *term.Writer, cells []CellResult) {
	for _, c := range cells {
		w.Linef("\n%s", c.Cell)
		if missing := c.missing(); missing != "" {
			w.Linef("  %s", missing)
			continue
		}
		t := term.Table{Keys: 1, Head: []string{
			"call", "calls/s", "quiet p99", "p99 us", "ratio", "at p99.9", "failed", "work ms", "MiB", "gate",
		}}
		for _, row := range matrixRows {
			fields, verdict := row.fields("sluice", c.Sluice, c.limit(row.slower))
			t.Rows = append(t.Rows, append(fields, verdict))
			if len(c.Etcd) > 0 {
				fields, verdict = row.fields("etcd", c.Etcd, c.limit(row.slower))
				t.Rows = append(t.Rows, append(fields, "("+verdict+")"))
			}
		}
		w.Table(t)
	}
}

// limit returns the cell's gate on a metric.
func (c CellResult) limit(m workload.Metric) workload.Gate {
	for _, g := range c.Gates {
		if g.Metric == m {
			return g
		}
	}
	return workload.Gate{Metric: m, Absolute: true}
}

// fields returns one server's line of the matrix, and whether it passes the gate.
func (row matrixRow) fields(server string, runs []workload.Sample, g workload.Gate) (fields []string, verdict string) {
	slower, verdict := CellResult{Sluice: runs}.judge(g)
	return []string{
		row.name + " " + server, median(runs, workload.Rate), median(runs, row.quiet), median(runs, row.beside),
		term.Ratio(slower), median(runs, row.slower3), median(runs, workload.Failures), median(runs, workload.Wall),
		median(runs, workload.Peak),
	}, verdict
}
