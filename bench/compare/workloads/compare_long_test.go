//go:build long

package workloads

import (
	"bytes"
	"path/filepath"
	"strings"
	"testing"

	workload "sluice/bench/compare/rows"

	"sluice/tests/testkit/external"
)

// The quick form runs against Sluice alone: each cell makes the calls that it was asked for, and says so in
// the tables and in the saved results.
func TestCompareAlone(t *testing.T) {
	external.Need(t)
	const ops = 300
	file := filepath.Join(t.TempDir(), "results.json")
	var out bytes.Buffer
	o, err := parseCompare(testHost(&out), []string{
		"-quick", "-alone", "-pairs", "1", "-divide", "100", "-ops", "300", "-duration", "1m", "-only", "w1,W4,get",
		"-json", file, "-dir", t.TempDir(), "-mailbox-apply", "7", "-details",
	})
	if err != nil {
		t.Fatal(err)
	}
	if err := runCompare(t.Context(), o); err != nil {
		t.Fatal(err)
	}
	saved, err := load(file)
	if err != nil {
		t.Fatal(err)
	}
	families := map[string]int{}
	for _, c := range saved.Cells {
		families[c.Family]++
		if c.Error != "" || len(c.Sluice) != 1 || len(c.Etcd) != 0 {
			t.Errorf("%s: %d runs of Sluice, %d of etcd, error %q", c.Cell, len(c.Sluice), len(c.Etcd), c.Error)
			continue
		}
		s := c.Sluice[0]
		if s[workload.Ops] != ops {
			t.Errorf("%s: %v operations, want %v", c.Cell, s[workload.Ops], ops)
		}
		if s[workload.CPU] <= 0 || s[workload.Resident] <= 0 || s[workload.Reads] <= 0 || s[workload.Switches] <= 0 {
			t.Errorf("%s: not everything was measured: %v", c.Cell, s)
		}
		if c.Family == "W1" && s[workload.Fsyncs] != 1 {
			t.Errorf("%s: %v fsyncs for a put that is alone", c.Cell, s[workload.Fsyncs])
		}
		if !strings.Contains(out.String(), c.Cell) {
			t.Errorf("%s is in no table", c.Cell)
		}
	}
	if families["W1"] != 2 || families["W4"] != 2 || families["W5"] < 6 {
		t.Errorf("cells of each family: %v", families)
	}
	if len(saved.SluiceFlags) != 1 || saved.SluiceFlags[0] != "--mailbox-apply=7" {
		t.Errorf("the daemon's flags were %q", saved.SluiceFlags)
	}
}
