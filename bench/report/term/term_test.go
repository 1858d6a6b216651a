package term

import (
	"slices"
	"strings"
	"testing"
)

func written(t *testing.T, write func(*Writer)) string {
	t.Helper()
	var out strings.Builder
	write(NewWriter(&out))
	for line := range strings.SplitSeq(out.String(), "\n") {
		if columns(line) > Width {
			t.Errorf("%d columns: %s", columns(line), line)
		}
	}
	return out.String()
}

func TestWordsUnquotes(t *testing.T) {
	got := Words(`sluice  tune 'a b'\''c' "d e" '' f\ g`)
	if want := []string{"sluice", "tune", "a b'c", "d e", "", "f g"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestWrappingLosesNoText(t *testing.T) {
	text := "  " + strings.Repeat("word ", 50) + strings.Repeat("µ", 230)
	got := written(t, func(w *Writer) { w.Linef("%s", text) })
	if strings.Join(strings.Fields(got), "") != strings.Join(strings.Fields(text), "") {
		t.Errorf("got %q", got)
	}
}

func TestWideTablesAreSplitAndRepeatTheirKeys(t *testing.T) {
	table := Table{Head: []string{"name"}, Rows: [][]string{{"key"}}, Keys: 1}
	for range 20 {
		table.Head, table.Rows[0] = append(table.Head, "a column"), append(table.Rows[0], "7")
	}
	got := written(t, func(w *Writer) { w.Table(table) })
	if strings.Count(got, "7") != 20 || strings.Count(got, "key") != 3 {
		t.Errorf("got\n%s", got)
	}
}

func TestProgressOffATerminalIsPlainAndRare(t *testing.T) {
	var out strings.Builder
	p := NewProgress(&out)
	p.logged = p.logged.Add(-logInterval)
	p.Showf("first")
	p.Showf("second")
	p.Clear()
	if got := out.String(); !strings.HasSuffix(got, "] first\n") || strings.ContainsAny(got, "\r\x1b") {
		t.Errorf("got %q", got)
	}
}

func TestStreamWrapsTextButNoNumber(t *testing.T) {
	var out strings.Builder
	printRow := NewWriter(&out).Stream(Table{Head: []string{"step", "time, s"}, Keys: 1}, 6, 5)
	printRow("fill", "1.5")
	printRow("join FAILED", "1234.56")
	want := "step    time,\n            s\nfill      1.5\njoin    1234.56\nFAILED\n"
	if out.String() != want {
		t.Errorf("got\n%swant\n%s", &out, want)
	}
}
