package shapes

import (
	"fmt"
	"strings"

	"sluice/bench/report/term"
)

// The two sizes of a shape, N and 10 N, as indexes.
const (
	small = iota
	large
	sizes
)

const (
	sizeRatio = 10
	growthMax = 2 // inclusive
)

// The marks of a shape.
const (
	markCostlier = "COSTLIER"
	markGrows    = "GROWS"
)

const legend = `µs: CPU time per operation at 10 N. ratio: etcd's divided by Sluice's. growth: the cost at 10 N ` +
	`divided by the cost at N, in parentheses if the operation itself grows. MiB: the resident peak at 10 N, ` +
	`including the setup. A shape in which a call fails has no row.`

// cost is the outcome of one run.
type cost struct {
	micros float64 // of server CPU per operation; 0 if not yet measured
	peak   int64   // resident bytes
}

// cheaper returns the run that used less CPU.
func (c cost) cheaper(o cost) cost {
	if c.micros == 0 || o.micros < c.micros {
		return o
	}
	return c
}

// result is a shape's costs by server and size.
type result struct {
	shape        shape
	sluice, etcd [sizes]cost
}

func growth(c [sizes]cost) float64 { return c[large].micros / c[small].micros }

func (r result) ratio(size int) float64 { return r.etcd[size].micros / r.sluice[size].micros }

// marks returns the rules that Sluice breaks.
func (r result) marks() (marks []string) {
	if r.ratio(small) < 1 || r.ratio(large) < 1 {
		marks = append(marks, markCostlier)
	}
	if !r.shape.Load.grows && growth(r.sluice) > growthMax {
		marks = append(marks, markGrows)
	}
	return marks
}

func startTable(out *term.Writer) func(cells ...string) {
	return out.Stream(term.Table{Keys: 1, Text: []int{9}, Head: []string{
		"shape", "Sluice µs", "etcd µs", "ratio at N", "ratio at 10 N", "Sluice growth", "etcd growth",
		"Sluice MiB", "etcd MiB", "",
	}}, 19, 7, 6, 5, 7, 6, 6, 6, 4, 14)
}

func (r result) cells() []string {
	growthFormat := "%.1f"
	if r.shape.Load.grows {
		growthFormat = "(%.1f)"
	}
	return []string{
		r.shape.Name, number(r.sluice[large].micros), number(r.etcd[large].micros),
		number(r.ratio(small)), number(r.ratio(large)),
		fmt.Sprintf(growthFormat, growth(r.sluice)), fmt.Sprintf(growthFormat, growth(r.etcd)),
		fmt.Sprint(r.sluice[large].peak >> 20), fmt.Sprint(r.etcd[large].peak >> 20), strings.Join(r.marks(), " "),
	}
}

// number formats x with at least two significant digits.
func number(x float64) string {
	switch {
	case x < 1:
		return fmt.Sprintf("%.2f", x)
	case x < 10:
		return fmt.Sprintf("%.1f", x)
	}
	return fmt.Sprintf("%.0f", x)
}
