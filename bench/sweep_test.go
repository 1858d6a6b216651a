package main

import (
	"bytes"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// A sweep measures every combination, says what failed, saves it, draws it, and compares it with an earlier one.
func TestSweep(t *testing.T) {
	dir := t.TempDir()
	file, page := filepath.Join(dir, "sweep.json"), filepath.Join(dir, "sweep.html")
	args := []string{
		"-vary", "mailbox-persist=1,64", "-vary", "--mailbox-apply=1,8", "-ops", "400", "-clients", "8", "-conns", "2",
		"-rounds", "2", "-json", file, "-report", page,
	}
	sweep := func(args ...string) (string, error) {
		o, err := parseSweep(args)
		if err != nil {
			t.Fatal(err)
		}
		var out bytes.Buffer
		o.out, o.note = &out, io.Discard
		err = runSweep(t.Context(), o)
		return out.String(), err
	}
	if _, err := sweep(args...); err != nil {
		t.Fatal(err)
	}
	var saved SweepResults
	if err := readResults(file, &saved, func() int { return saved.Format }); err != nil {
		t.Fatal(err)
	}
	if len(saved.Points) != 4 {
		t.Fatalf("%d points", len(saved.Points))
	}
	for _, p := range saved.Points {
		if len(p.Runs) != 2 || p.Error != "" {
			t.Errorf("%s: %d runs, %s", saved.name(p), len(p.Runs), p.Error)
			continue
		}
		for _, r := range p.Runs {
			f := r.leader()
			if r.Rate <= 0 || r.P99 < r.P50 || r.CPU <= 0 || r.Fsyncs <= 0 || f.service("persist") <= 0 || f.Fsync <= 0 {
				t.Errorf("%s: %+v", saved.name(p), r)
			}
			if n := slices.IndexFunc(f.Mailboxes, func(m MailboxFlow) bool { return m.Name == "propose" }); n < 0 ||
				f.Mailboxes[n].Messages != 400 {
				t.Errorf("%s: propose's mailbox did not get 400 requests: %+v", saved.name(p), f.Mailboxes)
			}
		}
	}
	if data, err := os.ReadFile(page); err != nil || !bytes.Contains(data, []byte("mailbox-persist (down) by mailbox-apply (across)")) {
		t.Errorf("the page: %v", err)
	}
	out, err := sweep("-vary", "heartbeat-interval=100,900", "-ops", "100", "-clients", "4",
		"-rounds", "1", "-against", file)
	if err == nil || !strings.Contains(err.Error(), "heartbeat-interval=900") {
		t.Errorf("a value that the daemon refuses: %v", err)
	}
	if !strings.Contains(out, "Against ") || !strings.Contains(out, "throughput ops/s") {
		t.Errorf("the sweep printed %s", out)
	}
}

// Time per stage of a cluster, saved and compared.
func TestStagesOfCluster(t *testing.T) {
	file := filepath.Join(t.TempDir(), "stages.json")
	stages := func(args ...string) string {
		o, err := parseStages(append([]string{"-members", "3", "-ops", "300", "-clients", "6", "-conns", "3"}, args...))
		if err != nil {
			t.Fatal(err)
		}
		var out bytes.Buffer
		o.out = &out
		if err := runStages(t.Context(), o); err != nil {
			t.Fatal(err)
		}
		return out.String()
	}
	stages("-json", file)
	out := stages("-against", file)
	if strings.Count(out, "follower: fsync") != 2 || strings.Count(out, "leader: fsync") != 1 ||
		strings.Count(out, "wait us") < 3 || !strings.Contains(out, "Against ") {
		t.Errorf("printed %s", out)
	}
}

func TestSweepAcceptsTheDaemonsSpellings(t *testing.T) {
	for _, axis := range []string{
		"batch-propose=1,4096", "read-budget-bytes=0,256MiB", "tune=flight-bytes=1KiB,flight-bytes=512KiB",
		"trace-slow=0,50ms", "transport=native,grpc-go",
	} {
		if o, err := parseSweep([]string{"-vary", axis}); err != nil || len(o.points()) != 2 {
			t.Errorf("%s: %d points, error %v", axis, len(o.points()), err)
		}
	}
}

func TestSweepRefuses(t *testing.T) {
	for _, args := range []string{
		"-vary x", "-vary =1", "-vary a=", "-vary a=1,,2", "-rounds 0", "-clients 0",
		"-members 0", "-workload none", "-ops 3", "more",
		"-vary batch-apply=1 -vary batch-watch=1 -vary batch-expire=1",
		"-vary mailbox=1", "-vary mailbox-persist=1,none", "-vary batch-propose=0,1", "-vary tune=name=a",
		"-vary tune=flight-bytes=big", "-vary transport=native,http",
	} {
		if _, err := parseSweep(strings.Fields(args)); err == nil {
			t.Errorf("%q is accepted", args)
		}
	}
}
