package term

import (
	"slices"
	"strings"
)

const (
	gap = "  "
	// cellMin is the width below which a text column is not narrowed.
	cellMin = 24
)

// Table is a header and rows. A row may have fewer cells than the header.
type Table struct {
	Head []string
	Rows [][]string
	// Keys is the number of leading columns that identify a row. They are aligned left, and repeated if the table
	// is split.
	Keys int
	// Text lists the other columns that are aligned left.
	Text []int
}

// Table writes t. If it is too wide, the text in left-aligned columns is wrapped; if that is not enough, the
// columns are split over several tables.
func (w *Writer) Table(t Table) {
	widths := t.widths()
	var keys []int
	for c := range t.Keys {
		keys = append(keys, c)
	}
	part := slices.Clone(keys)
	for c := t.Keys; c < len(widths); c++ {
		if len(part) > len(keys) && span(widths, append(part, c)) > Width {
			w.columns(t, widths, part)
			w.line("")
			part = slices.Clone(keys)
		}
		part = append(part, c)
	}
	w.columns(t, widths, part)
}

func (t Table) left(column int) bool { return column < t.Keys || slices.Contains(t.Text, column) }

// widths returns each column's width, narrowing the widest text column until the table fits.
func (t Table) widths() []int {
	widths := make([]int, len(t.Head))
	var all []int
	for c, head := range t.Head {
		all, widths[c] = append(all, c), columns(head)
		for _, row := range t.Rows {
			if c < len(row) {
				widths[c] = max(widths[c], columns(row[c]))
			}
		}
	}
	for span(widths, all) > Width {
		widest := -1
		for c, width := range widths {
			if t.left(c) && width > cellMin && (widest < 0 || width > widths[widest]) {
				widest = c
			}
		}
		if widest < 0 {
			break
		}
		widths[widest]--
	}
	return widths
}

func span(widths, chosen []int) int {
	n := -len(gap)
	for _, c := range chosen {
		n += len(gap) + widths[c]
	}
	return n
}

// columns writes the chosen columns of t.
func (w *Writer) columns(t Table, widths, chosen []int) {
	for _, row := range append([][]string{t.Head}, t.Rows...) {
		w.row(t, row, widths, chosen)
	}
}

// Stream writes the head of a table whose rows take long to measure, and returns a function that writes a row. The
// columns have the given widths. Text is wrapped, and a wider number shifts the rest of its row.
func (w *Writer) Stream(t Table, widths ...int) func(cells ...string) {
	var all []int
	for c := range widths {
		all = append(all, c)
	}
	w.columns(t, widths, all)
	return func(cells ...string) {
		wide := slices.Clone(widths)
		for c, cell := range cells {
			if !t.left(c) {
				wide[c] = max(wide[c], columns(cell))
			}
		}
		w.row(t, cells, wide, all)
	}
}

func (w *Writer) row(t Table, row []string, widths, chosen []int) {
	cells, height := make([][]string, len(chosen)), 1
	for i, c := range chosen {
		if c < len(row) {
			cells[i] = wrap(row[c], widths[c])
			height = max(height, len(cells[i]))
		}
	}
	for y := range height {
		fields := make([]string, len(chosen))
		for i, c := range chosen {
			text := ""
			if y < len(cells[i]) {
				text = cells[i][y]
			}
			padding := strings.Repeat(" ", widths[c]-columns(text))
			fields[i] = padding + text
			if t.left(c) {
				fields[i] = text + padding
			}
		}
		w.line(strings.Join(fields, gap))
	}
}
