//go:build long

package command_test

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"sluice/bench/command/measure"
	"sluice/bench/process"
	"sluice/bench/report/saved"
	"sluice/server/cli/tune"
	"sluice/tests/testkit/need"
)

var conclusion = regexp.MustCompile(`Result: (no difference beyond noise|.* run: sluice tune .*=\w+)$`)

func TestSweepMeasuresEveryCombination(t *testing.T) {
	t.Parallel()
	file, page := filepath.Join(t.TempDir(), "sweep.json"), filepath.Join(t.TempDir(), "sweep.html")
	out := start(t, nil, "bench", "sweep", "-vary", "mailbox-persist=1,64", "-vary", "--mailbox-apply=1,8",
		"-ops", "100", "-rounds", "2", "-json", file, "-report", page).finish(0)
	wantAll(t, out, "min-max", " 64 8 default ")
	if !conclusion.MatchString(out) {
		t.Errorf("no conclusion at the end of:\n%s", out)
	}
	results, err := saved.Read[measure.SweepResults](file)
	must(t, err)
	if len(results.Points) != 4 || results.Baseline != nil {
		t.Fatalf("saved %+v", results)
	}
	for _, p := range results.Points {
		if len(p.Runs) != 2 || !slices.ContainsFunc(p.Runs[1].Members[0].Mailboxes, func(m measure.MailboxFlow) bool {
			return slices.Equal(m.Settings, []string{"mailbox-apply=" + p.Values[1], "mailbox-persist=" + p.Values[0]})
		}) {
			t.Errorf("the members did not run twice with %v: %+v", p.Values, p)
		}
	}
	html, err := os.ReadFile(page)
	must(t, err)
	wantAll(t, string(html), "mailbox-persist (down) by mailbox-apply (across)")
}

func TestSweepAddsTheDefaultAndReportsValuesThatFail(t *testing.T) {
	t.Parallel()
	earlier, err := filepath.Abs("testdata/sweep.json")
	must(t, err)
	out := start(t, nil, "bench", "sweep", "-vary", "heartbeat-interval=50,900", "-ops", "20", "-rounds", "1",
		"-against", earlier).finish(1)
	wantAll(t, out, "heartbeat-interval=900: member m1 exited", "900 failed", "100ms default", "Against 20", "One round")
}

func TestSweepRestoresEachMembersOwnSettings(t *testing.T) {
	t.Parallel()
	cluster, err := process.NewCluster(slices.Repeat([]string{need.Sluice(t)}, 3), t.TempDir(), false)
	must(t, err)
	original := []string{"100KiB", "200KiB", "512KiB"}
	for i, d := range cluster.Members {
		d.Extra = []string{"--flight-bytes=" + original[i]}
	}
	t.Cleanup(cluster.Kill)
	must(t, cluster.Start(t.Context()))
	first := cluster.Members[0]
	unchanged := plant(t, connect(t, first), defaultPrefix)
	client, err := tune.NewClient(tune.Target{Endpoints: []string{first.Client}})
	must(t, err)
	defer client.Close()
	values := func() (all []string) {
		members, err := client.Members(t.Context())
		must(t, err)
		for _, m := range members {
			list, _ := m.List(t.Context()) // a member that is not connected yet has no value
			for _, v := range list {
				if v.Name == "flight-bytes" {
					all = append(all, v.Value)
				}
			}
		}
		return all
	}
	restored := func() {
		t.Helper()
		if got := values(); !slices.Equal(got, original) {
			t.Errorf("flight-bytes is %v, want %v", got, original)
		}
		unchanged()
	}
	env := []string{"XDG_RUNTIME_DIR=" + os.Getenv("XDG_RUNTIME_DIR")} // where the members' sockets may be
	sweep := func(args ...string) *program {
		return start(t, env, append([]string{"bench", "sweep", "--endpoints", first.Client, "--ops=64"}, args...)...)
	}

	wantAll(t, sweep("--vary=flight-bytes=64KiB,1MiB", "--rounds=2").finish(0), "(varies) current", "Result: ")
	restored()

	p := sweep("--vary=flight-bytes=64KiB,1MiB", "--rounds=1000")
	p.await("the first result", func() bool { return strings.Contains(p.stderr.String(), " ops/s, p50 ") })
	p.await("a change of all members", func() bool { return slices.Equal(values(), []string{"1MiB", "1MiB", "1MiB"}) })
	must(t, p.cmd.Process.Signal(os.Interrupt))
	wantAll(t, p.finish(1), "interrupted", "unfinished, with ", "min-max")
	restored()

	// At start-up this mailbox size is only a warning, but a running member rejects it.
	out := sweep("--vary=flight-bytes=64KiB", "--vary=mailbox-apply=4,2000000").finish(1)
	wantAll(t, out, "change the settings of member m1")
	restored()
}
