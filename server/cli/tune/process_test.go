//go:build integration || long

package tune

import (
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"unicode/utf8"

	"sluice/bench/process"
	"sluice/server/features/diagnosis/statuspage"
	"sluice/server/report"
	"sluice/tests/testkit"
	"sluice/tests/testkit/need"
)

func startCluster(t *testing.T, programs ...string) *process.Cluster {
	t.Helper()
	return testkit.StartCluster(t, testkit.Spec{Programs: programs})
}

// load makes 16 puts from each of 8 connections to one member.
func load(t *testing.T, d *process.Daemon) {
	t.Helper()
	var clients sync.WaitGroup
	for i := range 8 {
		clients.Go(func() {
			cli, err := d.Connect()
			if err != nil {
				t.Error(err)
				return
			}
			for n := 0; n < 16 && err == nil; n++ {
				_, err = cli.Put(t.Context(), fmt.Sprint("key", i), "value")
			}
			if err := errors.Join(err, cli.Close()); err != nil {
				t.Error(err)
			}
		})
	}
	clients.Wait()
}

func mustRun(t *testing.T, args ...string) string {
	t.Helper()
	code, out := run(t, args...)
	if code != 0 {
		t.Fatalf("sluice tune %v: exit code %d: %s", args, code, out)
	}
	return out
}

func advise(t *testing.T, args ...string) (a report.Advice) {
	t.Helper()
	if err := json.Unmarshal([]byte(mustRun(t, append(args, "--advise", "-o", "json")...)), &a); err != nil {
		t.Fatal(err)
	}
	return a
}

func pageAdvice(t *testing.T, d *process.Daemon) report.Advice {
	t.Helper()
	page, err := d.Page(t.Context(), statuspage.JSONPath)
	if err != nil {
		t.Fatal(err)
	}
	var cluster report.Cluster
	if err := errors.Join(json.NewDecoder(page).Decode(&cluster), page.Close()); err != nil {
		t.Fatal(err)
	}
	return *cluster.Advice
}

func TestAdviceCanBeFollowedOnALocalCluster(t *testing.T) {
	program := testkit.Sluice(t)
	c := startCluster(t, program, program, program)
	first := c.Members[0]
	out := mustRun(t, "--cluster", "--endpoint", first.Client, "flight-bytes=1")
	if want := "m1: ok: flight-bytes=1\nm2: ok: flight-bytes=1\nm3: ok: flight-bytes=1\n"; out != want {
		t.Errorf("got %q, want %q", out, want)
	}
	load(t, first)
	for _, a := range []report.Advice{
		advise(t, "--endpoint", c.Members[1].Client), advise(t, "--data-dir", c.Members[2].Dir), pageAdvice(t, first),
	} {
		if a.Setting != "flight-bytes" {
			t.Fatal(a.Text())
		}
		defer func() { // after all three have been judged
			if out := mustRun(t, strings.Fields(a.Command)[2:]...); strings.Count(out, "ok: flight-bytes=512KiB") != 3 {
				t.Errorf("%s: %s", a.Command, out)
			}
			// Slow calls stay in the record for a minute, but must lead to no further change.
			after := advise(t, "--endpoint", first.Client)
			remembered := strings.Contains(strings.Join(after.Evidence, " "), "most recently")
			if after.Setting != "" || after.Command != "" || after.Bottleneck != "idle" && !remembered {
				t.Errorf("waits from before the change still count:\n%s", after.Text())
			}
		}()
	}

	client, err := NewClient(Target{Endpoints: c.Endpoints()})
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	mark, err := client.Mark(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	if a, err := client.AdviseSince(t.Context(), mark); err != nil || a.Bottleneck != "idle" {
		t.Errorf("load from before the mark counts: %v\n%s", err, a.Text())
	}

	for _, args := range [][]string{{"--help"}, {}, {"--cluster"}, {"--advise"}, {"admission-shares", "flight-bytes"}} {
		for line := range strings.SplitSeq(mustRun(t, append(args, "--endpoint", first.Client)...), "\n") {
			if utf8.RuneCountInString(line) > 100 {
				t.Errorf("sluice tune %v prints more than 100 columns: %s", args, line)
			}
		}
	}
}

func TestEtcdAndOlderMembersDoNotBreakTheAdvice(t *testing.T) {
	c := startCluster(t, testkit.Sluice(t), need.FirstRelease(t), need.Oracle(t).Etcd)
	first := c.Members[0]
	code, out := run(t, "--cluster", "--endpoint", first.Client, "flight-bytes=1")
	if code != 1 || !strings.Contains(out, "m2: failed: its admin socket") || !strings.Contains(out, "failed on 3 of 3") {
		t.Errorf("exit code %d: %s", code, out)
	}
	mustRun(t, "--endpoint", first.Client, "flight-bytes=1")
	load(t, first)
	if a := advise(t, "--endpoint", first.Client); a.Setting != "flight-bytes" || !strings.Contains(a.Text(), "m2, m3") {
		t.Error(a.Text())
	}
	for _, d := range c.Members[1:] {
		if code, out := run(t, "--advise", "--endpoint", d.Client); code != 1 || !strings.Contains(out, "not supported") {
			t.Errorf("%s: exit code %d: %s", d.Name, code, out)
		}
	}
	mustRun(t, "--data-dir", c.Members[1].Dir, "flight-bytes=1MiB")
}

func TestEtcdDoesNotStopAChangeButTheLastReleaseStopsATemporaryOne(t *testing.T) {
	c := startCluster(t, testkit.Sluice(t), need.LatestRelease(t), need.Oracle(t).Etcd)
	endpoint := c.Members[0].Client
	code, out := run(t, "--cluster", "--endpoint", endpoint, "--for", "1m", "flight-bytes=1")
	if code != 1 || !strings.Contains(out, "--for is not supported") || !strings.Contains(out, "failed on 3 of 3") {
		t.Errorf("exit code %d: %s", code, out)
	}
	code, out = run(t, "--cluster", "--endpoint", endpoint, "flight-bytes=1")
	if code != 1 || !strings.Contains(out, "m1: ok") || !strings.Contains(out, "m2: ok") {
		t.Errorf("exit code %d: %s", code, out)
	}
}
