package command

import (
	"fmt"
	"strconv"
	"strings"

	"sluice/internal/text"
	"sluice/server/features/quotas/usage"
)

// table formats a report for a terminal. Its prefixes are already printable.
func table(r *usage.Report) string {
	line := func(row usage.Row, name string) []string {
		cells := []string{strconv.FormatInt(row.Keys, 10), text.Bytes(row.LiveBytes), text.Bytes(row.HistoryBytes)}
		if s := r.RecentSeconds; s > 0 {
			writes, bytes := float64(row.RecentWrites)/s, float64(row.RecentBytes)/s
			cells = append(cells, fmt.Sprintf("%.1f", writes), text.Bytes(int64(bytes)))
		}
		return append(cells, name)
	}
	lines := [][]string{{"KEYS", "LIVE", "HISTORY", "PREFIX"}}
	if r.RecentSeconds > 0 {
		lines[0] = []string{"KEYS", "LIVE", "HISTORY", "WRITES/s", "WRITTEN/s", "PREFIX"}
	}
	for _, row := range r.Rows {
		name := strings.Repeat("  ", max(row.Depth-1, 0)) + row.Prefix
		if row.IsKey {
			name += " (key)"
		}
		lines = append(lines, line(row, name))
	}
	lines = append(lines, line(r.Total, "(in total)"))
	return align(lines) + "\n" + footer(r) + quotas(r)
}

func footer(r *usage.Report) string {
	text := fmt.Sprintf("Revision %d, never compacted.", r.Revision)
	if r.CompactRevision > 0 {
		text = fmt.Sprintf("Revision %d, compacted at %d.", r.Revision, r.CompactRevision)
	}
	if r.RecentSeconds > 0 {
		text += fmt.Sprintf(" Writes are averaged over the last %.1f s.", r.RecentSeconds)
	}
	if r.Truncated {
		text += "\nSmall rows are left out. Narrow the list with --prefix, or raise --limit."
	}
	return text + "\n"
}

func quotas(r *usage.Report) string {
	if len(r.Quotas) == 0 {
		return ""
	}
	lines := [][]string{{"RULE", "KEYS", "KEYS-MAX", "LIVE", "BYTES-MAX", "QUOTA", "PREFIX"}}
	for _, q := range r.Quotas {
		keysMax, bytesMax, mode := "-", "-", "enforce"
		if q.KeysMax > 0 {
			keysMax = strconv.FormatInt(q.KeysMax, 10)
		}
		if q.BytesMax > 0 {
			bytesMax = text.Bytes(q.BytesMax)
		}
		if q.WarnOnly {
			mode = "warn"
		}
		lines = append(lines, []string{
			strconv.Itoa(q.Rule), strconv.FormatInt(q.Keys, 10), keysMax, text.Bytes(q.LiveBytes), bytesMax, mode, q.Prefix,
		})
	}
	return "\n" + align(lines)
}

// align aligns all columns to the right, except the last, which may have characters of any width.
func align(lines [][]string) string {
	widths := make([]int, len(lines[0])-1)
	for _, cells := range lines {
		for i := range widths {
			widths[i] = max(widths[i], len(cells[i]))
		}
	}
	var out strings.Builder
	for _, cells := range lines {
		for i, width := range widths {
			fmt.Fprintf(&out, "%*s  ", width, cells[i])
		}
		out.WriteString(cells[len(widths)] + "\n")
	}
	return out.String()
}
