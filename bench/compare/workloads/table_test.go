package workloads

import (
	"bytes"
	"strings"
	"testing"

	"sluice/bench/report/term"
)

// A cell that the machine cannot run is no failure, and says why it is missing.
func TestSkippedCell(t *testing.T) {
	cell := CellResult{Family: "FSYNC", Cell: "put", Skipped: "no tracer"}
	var out bytes.Buffer
	printCell(term.NewWriter(&out), cell)
	if !strings.Contains(out.String(), "skipped: no tracer") {
		t.Errorf("printed %q", out.String())
	}
	if err := (&Results{Cells: []CellResult{cell}}).failures(); err != nil {
		t.Error(err)
	}
}
