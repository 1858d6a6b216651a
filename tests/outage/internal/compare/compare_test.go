package compare

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"sluice/tests/outage/internal/schedule"
	"sluice/tests/outage/internal/verdict"
)

// scripted returns a server whose runs follow the script: 'u' is up, 'd' is down and 'e' is an error. The test fails
// unless the whole script is used.
func scripted(t *testing.T, name, digest, script string) Server {
	t.Cleanup(func() {
		if script != "" {
			t.Errorf("%s has runs left: %s", name, script)
		}
	})
	run := func(_ context.Context, _ schedule.Scenario, logs string, _ bool) (verdict.Outcome, error) {
		if script == "" {
			t.Errorf("%s ran once too often", name)
			script = "e"
		}
		step := script[0]
		script = script[1:]
		if step == 'e' {
			return verdict.Outcome{}, errors.New("no free port")
		}
		probe := verdict.Probe{Member: "m1", Total: verdict.Tally{OK: 3, Failed: 1}, Down: step == 'd'}
		watches := []verdict.Watch{{Member: "m1", Delay: 1500 * time.Millisecond}, {Member: "m2"}}
		return verdict.Outcome{Probes: []verdict.Probe{probe}, Elections: 2, Watches: watches}, os.MkdirAll(logs, 0o700)
	}
	return Server{Name: name, Digest: digest, Run: run}
}

// compareOne runs one scenario, and reports whether its logs were kept.
func compareOne(t *testing.T, file string, sluice, etcd Server) (Result, bool) {
	t.Helper()
	store, err := OpenStore(file)
	if err != nil {
		t.Fatal(err)
	}
	c := Comparison{Sluice: sluice, Etcd: etcd, Store: store, Parallel: 1, Logs: t.TempDir()}
	results := c.Run(t.Context(), schedule.Singles(false)[:1], func(Result) {})
	logs, err := os.ReadDir(c.Logs)
	if err != nil || len(results) != 1 {
		t.Fatalf("%d results, %v", len(results), err)
	}
	return results[0], len(logs) > 0
}

func TestFindingCountsOnlyIfARerunConfirmsIt(t *testing.T) {
	for _, c := range []struct {
		sluice, etcd, want string
		logs               bool
	}{
		{"u", "u", "ok ", false},
		{"eu", "u", "ok ", false},
		{"ee", "u", "ERROR", true},
		{"du", "uu", "in one run only", true},
		{"dd", "ud", "in one run only", true},
		{"dd", "uu", "WORSE", true},
	} {
		r, logs := compareOne(t, "", scripted(t, "sluice", "", c.sluice), scripted(t, "etcd", "", c.etcd))
		if text := r.String(); !strings.Contains(text, c.want) || logs != c.logs ||
			(len(r.Findings) > 0) != (c.want == "WORSE") || strings.Contains(text, "(rerun)") != (len(c.etcd) == 2) {
			t.Errorf("%+v: logs kept: %t\n%s", c, logs, text)
		}
	}
}

func TestSavedRunsAreReusedUntilTheProgramChanges(t *testing.T) {
	file := filepath.Join(t.TempDir(), "results")
	compareOne(t, file, scripted(t, "sluice", "old", "dd"), scripted(t, "etcd", "", "uu"))
	saved := scripted(t, "etcd", "", "")
	if r, _ := compareOne(t, file, scripted(t, "sluice", "old", ""), saved); len(r.Findings) != 1 {
		t.Errorf("the saved finding is lost: %s", r)
	}
	if r, _ := compareOne(t, file, scripted(t, "sluice", "new", "u"), saved); len(r.Findings) != 0 {
		t.Errorf("the new program has the old one's finding: %s", r)
	}
}

func TestTableHasOneRowPerFault(t *testing.T) {
	r, _ := compareOne(t, "", scripted(t, "sluice", "", "dd"), scripted(t, "etcd", "", "uu"))
	pair, failed := r, r
	pair.Scenario, failed.Err = schedule.Pairs(1, 1)[0], errors.New("no free port")
	want := "| snapshot-broken | 2 | 25 / 25 | 0.0 / 0.0 | 0.0 / 0.0 | 1.5 / 1.5 | 4 / 4 | 2 / 0 | 2 |\n" +
		"| pairs | 1 | 25 / 25 | 0.0 / 0.0 | 0.0 / 0.0 | 1.5 / 1.5 | 2 / 2 | 1 / 0 | 1 |"
	if got := Table([]Result{pair, r, failed, r}); !strings.HasSuffix(got, want) {
		t.Errorf("got\n%s\nwant the rows\n%s", got, want)
	}
}
