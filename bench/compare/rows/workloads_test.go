package rows

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"go.uber.org/goleak"
	"google.golang.org/protobuf/proto"

	"sluice/bench/command/host"
	"sluice/bench/compare"
	"sluice/bench/programs"
	"sluice/bench/report/saved"
	"sluice/bench/report/term"
)

func TestMain(m *testing.M) {
	goleak.VerifyTestMain(m, goleak.Cleanup(func(code int) { programs.CleanUp(); os.Exit(code) }))
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// runSuite runs a command, and returns its output.
func runSuite(t *testing.T, script func(*compare.Comparison), args ...string) string {
	t.Helper()
	var out strings.Builder
	h := host.Host{Stdout: &out, Stderr: io.Discard, Program: programs.Sluice}
	if err := (compare.Suite{Script: script}).Run(t.Context(), h, args); err != nil {
		t.Fatalf("%v\n%s", err, &out)
	}
	return out.String()
}

func oneLine(text string) string { return strings.Join(strings.Fields(text), " ") }

// selected returns the cells of a command line.
func selected(t *testing.T, args ...string) (cells []cell) {
	t.Helper()
	runSuite(t, func(c *compare.Comparison) {
		var o workloadOptions
		o.parse(c)
		cells = o.cells(c)
	}, args...)
	return cells
}

// runs returns one run with a figure for each value.
func runs(server, name string, values ...float64) (all []compare.Run) {
	for _, v := range values {
		all = append(all, compare.Run{Server: server, Figures: []compare.Figure{{Name: name, Value: v}}})
	}
	return all
}

func resultOf(all ...[]compare.Run) compare.Result {
	return compare.Result{Runs: slices.Concat(all...)}
}

// Saved results find each other by these names.
func TestCellNamesDiffer(t *testing.T) {
	for _, divide := range []string{"1", "5", "100"} {
		seen := map[string]bool{}
		for _, c := range selected(t, "--divide", divide) {
			if seen[c.Name] {
				t.Errorf("two cells are named %q", c.Name)
			}
			seen[c.Name] = true
		}
	}
}

func TestAWorkloadIsSelectedByItsNameOrItsAlias(t *testing.T) {
	for _, w := range workloads {
		for _, name := range []string{w.name, strings.ToLower(w.id)} {
			if cells := selected(t, "--only", name); cells[0].workload != w.name || cells[len(cells)-1].workload != w.name {
				t.Errorf("%s selects %s to %s", name, cells[0].Name, cells[len(cells)-1].Name)
			}
		}
	}
	if n := len(selected(t, "--headline")); n != 6 {
		t.Errorf("--headline selects %d cases, want 6", n)
	}
}

func TestFlagsSetThePairsAndTheServers(t *testing.T) {
	for args, want := range map[string][2]int{"--quick=false": {7, 3}, "--quick": {2, 1}, "--pairs=2": {2, 2}} {
		runSuite(t, func(c *compare.Comparison) {
			var o workloadOptions
			o.parse(c)
			if got := [2]int{c.Pairs, o.slowPairs}; got != want {
				t.Errorf("%s: got %v pairs, want %v", args, got, want)
			}
			if got := slices.Concat(c.Etcd.Flags, c.Etcd.Env); !slices.Equal(got, []string{"--a=1", "--b=2", "GOGC=300"}) {
				t.Errorf("etcd has %q", got)
			}
		}, args, "-etcd-flags", "--a=1  --b=2", "-etcd-env", "GOGC=300")
	}
}

func TestRatiosAboveOneAreBetterThanEtcd(t *testing.T) {
	of := func(workload string, rate, p99 float64, peaks ...float64) measured {
		return measured{cell: cell{workload: workload}, Result: resultOf(
			runs(compare.Sluice, Rate, rate, rate, rate), runs(compare.Etcd, Rate, 100, 100, 100),
			runs(compare.Sluice, P99, p99, p99, p99), runs(compare.Etcd, P99, 40, 40, 40),
			runs(compare.Sluice, Peak, peaks...), runs(compare.Etcd, Peak, 50, 50, 50))}
	}
	var out strings.Builder
	printSummary(term.NewWriter(&out), []measured{
		of("put", 200, 10, 100, 100, 100), of("put", 800, 10, 100, 100, 100), of("get", 50, 80, 40, 45, 60),
	})
	want := "workload cases throughput p99 latency peak memory put 2 4.00 4.00 0.50 get 1 0.50 0.50 (1.11)"
	if !strings.HasSuffix(oneLine(out.String()), want) {
		t.Errorf("printed\n%s\nwant it to end with %q", &out, want)
	}
}

func TestAgainstComparesTheCellsThatBothResultsHave(t *testing.T) {
	const runs50And100 = `{"Row": "put: a", "Server": "Sluice", "Figures": [{"Name": "CPU us/op", "Value": 50}]},
		{"Row": "put: a", "Server": "etcd", "Figures": [{"Name": "CPU us/op", "Value": 100}]}`
	now := []measured{{Result: resultOf(runs(compare.Sluice, CPU, 25), runs(compare.Etcd, CPU, 125))}, {}}
	now[0].Name, now[1].Name = "put: a", "put: new"
	file := filepath.Join(t.TempDir(), "earlier.json")
	for _, content := range []string{
		`"Runs": [` + runs50And100 + `, {"Row": "put: gone"}]`,
		`"Cells": [{"Family": "W2", "Cell": "a", "Sluice": [{"CPU us/op": 50}], "Etcd": [{"CPU us/op": 100}]}]`,
	} {
		must(t, os.WriteFile(file, []byte(`{"Format": 1, `+content+`}`), 0o600))
		before, err := readEarlier(file)
		must(t, err)
		var out strings.Builder
		printAgainst(term.NewWriter(&out), before, "", now)
		want := "00:00 put: a metric before now change ratio before ratio now CPU us/op 50 25 -50.0 % 0.50 0.20"
		if !strings.HasSuffix(oneLine(out.String()), want) {
			t.Errorf("printed\n%s\nwant it to end with %q", &out, want)
		}
	}
	must(t, os.WriteFile(file, []byte(`{"Format": 99}`), 0o600))
	if _, err := readEarlier(file); !errors.Is(err, saved.ErrFormat) {
		t.Errorf("a file of another format was read with %v", err)
	}
}

func TestEveryTableFitsTheWidth(t *testing.T) {
	var out strings.Builder
	var results []measured
	w := term.NewWriter(&out)
	for _, c := range selected(t, "--only", "tls,kubernetes-mix") {
		r := compare.Result{Row: c.Row}
		for _, name := range c.shown() {
			r.Runs = slices.Concat(r.Runs, runs(compare.Sluice, name, 1234567, 1234567), runs(compare.Etcd, name, 1, 1))
		}
		r.Print(w, compare.Sluice, compare.Etcd)
		results = append(results, measured{r, c})
	}
	printSummary(w, results)
	for line := range strings.SplitSeq(out.String(), "\n") {
		if len(line) > term.Width {
			t.Errorf("%d columns: %s", len(line), line)
		}
	}
}

func wantMessage(t *testing.T, got []byte, want proto.Message) {
	t.Helper()
	read := want.ProtoReflect().New().Interface()
	must(t, proto.Unmarshal(got, read))
	if !proto.Equal(read, want) {
		t.Errorf("read %v, want %v", read, want)
	}
}

func TestAWatchRequestIsReadByTheGeneratedType(t *testing.T) {
	wantMessage(t, appendWatch(nil, "k", "l"), &pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{
		CreateRequest: &pb.WatchCreateRequest{Key: []byte("k"), RangeEnd: []byte("l")},
	}})
}

// Keys sort by their number, so that the first n of them are one range.
func TestKeysSortByNumber(t *testing.T) {
	var keys []string
	for _, n := range []int{0, 1, 99, 100, 101, 999, 1000, 99_999, 100_000, 10_000_000} {
		keys = append(keys, key(n))
	}
	if !slices.IsSorted(keys) || len(slices.Compact(slices.Clone(keys))) != len(keys) {
		t.Errorf("%q", keys)
	}
}

// A guarded put is made with the revision that the key was last seen at, in a read or in its own put.
func TestGuardedCallerFollowsRevisions(t *testing.T) {
	k, v := []byte(key(0)), []byte("v")
	c := &guarded{keys: 1, value: v, last: make([]int64, 1), chosen: make([]int, 1)}
	wantGuard := func(revision int64) {
		t.Helper()
		_, msg := c.next(0, time.Time{}, nil)
		wantMessage(t, msg, &pb.TxnRequest{
			Compare: []*pb.Compare{{
				Target: pb.Compare_MOD, Key: k, TargetUnion: &pb.Compare_ModRevision{ModRevision: revision},
			}},
			Success: []*pb.RequestOp{{Request: &pb.RequestOp_RequestPut{RequestPut: &pb.PutRequest{Key: k, Value: v}}}},
			Failure: []*pb.RequestOp{{Request: &pb.RequestOp_RequestRange{RequestRange: &pb.RangeRequest{Key: k}}}},
		})
	}
	answer := func(r *pb.TxnResponse) error {
		msg, err := proto.Marshal(r)
		must(t, err)
		return c.answer(0, msg)
	}
	wantGuard(0)
	found := &pb.RangeResponse{Kvs: []*mvccpb.KeyValue{{Key: k, CreateRevision: 2, ModRevision: 5}}}
	must(t, answer(&pb.TxnResponse{Header: &pb.ResponseHeader{Revision: 8}, Responses: []*pb.ResponseOp{{
		Response: &pb.ResponseOp_ResponseRange{ResponseRange: found},
	}}}))
	wantGuard(5)
	must(t, answer(&pb.TxnResponse{Header: &pb.ResponseHeader{Revision: 9}, Succeeded: true}))
	wantGuard(9)
	if answer(&pb.TxnResponse{Header: &pb.ResponseHeader{Revision: 9}}) == nil {
		t.Error("a guard that failed for no reason was accepted")
	}
}

func TestSharesMakeTheWhole(t *testing.T) {
	for _, c := range [][2]int{{64, 8}, {1000, 100}, {10, 3}, {7, 7}} {
		sum := 0
		for n := range c[1] {
			sum += share(c[0], c[1], n)
		}
		if sum != c[0] {
			t.Errorf("%d in %d parts make %d", c[0], c[1], sum)
		}
	}
}
