//go:build long

package rows

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"sluice/bench/compare"
	"sluice/bench/report/saved"
	"sluice/tests/testkit/need"
)

// runAlone runs a command on Sluice alone, and returns its output and its saved runs.
func runAlone(t *testing.T, script func(*compare.Comparison), args string) (string, []compare.Run) {
	t.Helper()
	need.Sluice(t)
	file := filepath.Join(t.TempDir(), "results.json")
	out := runSuite(t, script, append(strings.Fields(args), "--alone", "--json", file, "--dir", t.TempDir())...)
	results, err := saved.Read[compare.Results](file)
	must(t, err)
	return out, results.Runs
}

func TestEachCellMakesItsCallsAndReportsThem(t *testing.T) {
	out, all := runAlone(t, compareWorkloads,
		"-quick -pairs 1 -divide 100 -ops 300 -duration 1m -only w1,W4,get -mailbox-apply 7 -details")
	cells := map[string]int{}
	for _, run := range all {
		workload, _, _ := strings.Cut(run.Row, ":")
		cells[workload]++
		value := func(name string) float64 { return resultOf([]compare.Run{run}).Value(compare.Sluice, name) }
		if value(Ops) != 300 {
			t.Errorf("%s: %v operations, want 300", run.Row, value(Ops))
		}
		if !(min(value(CPU), value(Resident), value(Reads), value(Switches)) > 0) {
			t.Errorf("%s: not everything was measured: %v", run.Row, run.Figures)
		}
		if workload == "put-latency" && value(Fsyncs) != 1 {
			t.Errorf("%s: %v fsyncs for a put that is alone", run.Row, value(Fsyncs))
		}
		if !strings.Contains(out, run.Row) || !slices.Equal(run.Flags, []string{"--mailbox-apply=7"}) {
			t.Errorf("%s is in no table, or has the wrong flags %q", run.Row, run.Flags)
		}
	}
	if cells["put-latency"] != 2 || cells["kubernetes"] != 2 || cells["get"] < 6 {
		t.Errorf("runs of each workload: %v", cells)
	}
}

// No call can be faster than half a round trip of 60 ms, so a lower figure would time something else.
func TestEveryFigureOfRegionsIncludesTheLinks(t *testing.T) {
	_, all := runAlone(t, compareDistance, "--only regions")
	figures := all[0].Figures
	if len(figures) != 16 || slices.ContainsFunc(figures, func(f compare.Figure) bool { return f.Value < 30 }) {
		t.Errorf("implausible figures %v", figures)
	}
}

func TestATinyStoreLivesThroughEveryStep(t *testing.T) {
	need.Oracle(t)
	need.Sluice(t)
	dir := t.TempDir()
	out := runSuite(t, compareStore, "--life", "--keys=1000", "--dir="+dir)
	const figures = `( +[\d.]+){10}$`
	for pattern, want := range map[string]int{
		`^(Sluice|etcd) +(crash|stop|restart|compact|defragment|join|backup|restore)` + figures: 16,
		`^Sluice +(scrub|archive)` + figures:                                                    2,
		`^ +hash agrees`:                                                                        17,
		`^ +hash agrees on the leader and the learner`:                                          2,
		`^ +etcd has opened Sluice's data directory`:                                            1,
		`^ *\w+, s( +[\d.]+){3}$`:                                                               8,
	} {
		if got := len(regexp.MustCompile("(?m)"+pattern).FindAllString(out, -1)); got != want {
			t.Errorf("%d lines match %s, want %d\n%s", got, pattern, want, out)
		}
	}
	if left, err := os.ReadDir(dir); err != nil || len(left) > 0 {
		t.Errorf("left behind: %v, %v", left, err)
	}
}
