package workloads

import (
	"bytes"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"sluice/bench/command/host"
	workload "sluice/bench/compare/rows"
	"sluice/bench/report/saved"
	"sluice/bench/report/term"

	"go.uber.org/goleak"

	"sluice/bench/programs"
)

func TestMain(m *testing.M) {
	goleak.VerifyTestMain(m, goleak.Cleanup(func(code int) { programs.CleanUp(); os.Exit(code) }))
}

func testHost(out io.Writer) host.Host {
	return host.Host{Bench: "bench", Stdout: out, Stderr: io.Discard, Program: programs.Sluice}
}

func samples(m workload.Metric, v ...float64) []workload.Sample {
	var all []workload.Sample
	for _, x := range v {
		all = append(all, workload.Sample{m: x})
	}
	return all
}

// Two saved results are compared cell by cell; what only one of them has is left out.
func TestAgainst(t *testing.T) {
	cell := func(name string, ours, theirs float64) CellResult {
		return CellResult{
			Family: "W2", Cell: name, Sluice: samples(workload.CPU, ours), Etcd: samples(workload.CPU, theirs),
		}
	}
	var out bytes.Buffer
	printAgainst(term.NewWriter(&out), Results{Cells: []CellResult{cell("put", 50, 100), cell("gone", 1, 1)}},
		Results{Cells: []CellResult{cell("put", 25, 110), cell("new", 1, 1)}})
	text := strings.Join(strings.Fields(out.String()), " ")
	want := "put: put metric before now change ratio before ratio now " +
		"CPU us/op 50.0 25.0 -50.0 % 2.00 (2.00-2.00) 4.40 (4.40-4.40)"
	if !strings.HasSuffix(text, want) {
		t.Errorf("printed %q, want at its end %q", text, want)
	}
}

func TestSavedByAnotherVersion(t *testing.T) {
	file := filepath.Join(t.TempDir(), "old.json")
	if err := os.WriteFile(file, []byte(`{"Format": 99}`), 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := load(file); !errors.Is(err, saved.ErrFormat) {
		t.Errorf("read with %v", err)
	}
}

// Cells that fail are reported, and make the command fail.
func TestOutcomeNamesFailures(t *testing.T) {
	r := Results{Cells: []CellResult{{Family: "W2", Cell: "put", Error: "no space"}, {Family: "W5", Cell: "get"}}}
	if err := r.failures(); err == nil || !strings.Contains(err.Error(), "put: put: no space") {
		t.Errorf("outcome %v", err)
	}
}

func TestCommandLine(t *testing.T) {
	for _, args := range [][]string{
		{"-only", "W99"}, {"-pairs", "-1"}, {"extra"},
	} {
		if _, err := parseCompare(testHost(io.Discard), args); err == nil {
			t.Errorf("%q was accepted", args)
		}
	}
	o, err := parseCompare(testHost(io.Discard),
		[]string{"-etcd-flags", "--a=1  --b=2", "-etcd-env", "GOGC=300"})
	if err != nil || len(o.EtcdFlags) != 2 || o.EtcdFlags[1] != "--b=2" || o.etcdEnv[0] != "GOGC=300" || o.pairs != 7 {
		t.Errorf("%+v, %v", o, err)
	}
	o, err = parseCompare(testHost(io.Discard), []string{"-quick"})
	if err != nil || o.pairs != 2 {
		t.Errorf("quick: %+v, %v", o, err)
	}
}
