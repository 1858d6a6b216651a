package clients

import (
	"context"
	"fmt"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// worker is a running program from testdata. Its name is also its key.
type worker struct {
	*program
	balanced bool // by one of gRPC's policies
}

// startWorkers starts one worker for each library and policy.
func startWorkers(t *testing.T, prefix string, libraries []library, endpoints string) (workers []worker) {
	t.Helper()
	for _, l := range libraries {
		start := func(name string, policy ...string) {
			cmd := exec.Command(l.command[0], slices.Concat(l.command[1:], []string{name, endpoints}, policy)...)
			cmd.Env = slices.Clone(l.env)
			workers = append(workers, worker{startProgram(t, name, cmd, nil), policy != nil})
		}
		for _, policy := range l.policies {
			start(prefix+l.name+"/"+policy, policy)
		}
		if l.policies == nil {
			start(prefix + l.name)
		}
	}
	return workers
}

// results counts what a worker has reported.
type results struct {
	puts, gets, events, renewals int
	failures                     []string
}

// results parses the worker's output. It ends the test at a stale read, a lost lease, or a missed or repeated event.
func (w worker) results(t *testing.T) (r results) {
	t.Helper()
	w.mustRun(t)
	written := 0
	for line := range strings.Lines(w.read(t, "stdout")) {
		kind, value, _ := strings.Cut(strings.TrimSpace(line), " ")
		number, _ := strconv.Atoi(value) // 0 is valid in no line that has a number
		switch {
		case kind == "failed":
			r.failures = append(r.failures, value)
		case kind == "put" && number > written:
			r.puts, written = r.puts+1, number
		case kind == "got" && number >= written:
			r.gets++
		case kind == "event" && number == r.events+1:
			r.events++
		case kind == "renewed" && number > 0:
			r.renewals++
		default:
			t.Fatalf("%s reported %q after a put at revision %d and %d events", w.name, line, written, r.events)
		}
	}
	return r
}

// awaitWork waits until each worker has made a few more gets and renewed its lease, and its watch has caught up.
// Meanwhile, it calls the checks repeatedly.
func awaitWork(t *testing.T, workers []worker, checks ...func()) {
	t.Helper()
	const gets = 4
	before := make([]results, len(workers))
	for i, w := range workers {
		before[i] = w.results(t)
	}
	for i, w := range workers {
		was := before[i]
		patiently.Until(t, func(context.Context) error {
			for _, check := range checks {
				check()
			}
			r := w.results(t)
			if r.gets < was.gets+gets || r.renewals == was.renewals || r.events < was.puts+gets {
				return fmt.Errorf("%s is stuck after %d gets, %d renewals, %d events and the failures %q", w.name,
					r.gets-was.gets, r.renewals-was.renewals, r.events-was.events, distinct(r.failures[len(was.failures):]))
			}
			return nil
		})
	}
}

// failureCounts returns how many calls of each worker have failed so far.
func failureCounts(t *testing.T, workers []worker) map[string]int {
	t.Helper()
	counts := map[string]int{}
	for _, w := range workers {
		counts[w.name] = len(w.results(t).failures)
	}
	return counts
}

// wantNoFailures ends the test if a worker has more failures than it had before.
func wantNoFailures(t *testing.T, workers []worker, before map[string]int) {
	t.Helper()
	for _, w := range workers {
		if failures := w.results(t).failures[before[w.name]:]; len(failures) > 0 {
			t.Errorf("%d calls of %s failed: %q", len(failures), w.name, distinct(failures))
		}
	}
	if t.Failed() {
		t.FailNow()
	}
}

func distinct(texts []string) []string { return slices.Compact(slices.Sorted(slices.Values(texts))) }
