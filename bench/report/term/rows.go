package term

import (
	"fmt"
	"io"
	"strings"

	"sluice/bench/stats"
)

// Report is a table whose rows are printed as they are measured.
type Report struct {
	Out    io.Writer
	Widths []int // of the columns; a negative one is aligned left
	Err    error // of the first write that failed
}

// Linef prints a line of free text.
func (r *Report) Linef(format string, args ...any) {
	if r.Err == nil {
		_, r.Err = fmt.Fprintf(r.Out, format+"\n", args...)
	}
}

// Row prints a heading or a result.
func (r *Report) Row(cells ...string) {
	line := ""
	for i, cell := range cells {
		line += fmt.Sprintf("%*s ", r.Widths[i], cell)
	}
	r.Linef("%s", strings.TrimRight(line, " "))
}

// Ratio formats the median ratio of paired runs, with its 95% confidence interval.
func Ratio(over, under []float64) string {
	r := stats.PairedRatio(over, under)
	return fmt.Sprintf("%.2f (%.2f-%.2f)", r.Median, r.Low, r.High)
}
