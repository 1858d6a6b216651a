//go:build integration || long

package clients

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"

	"sluice/tests/testkit"
	"sluice/tests/testkit/wait"
)

// worker is a running program from testdata.
type worker struct {
	*program
	library library
	faults  bool // calls may fail
}

// startWorker starts a worker whose keys are under /name/.
func startWorker(t *testing.T, name string, l library, policy string, a access) worker {
	t.Helper()
	cmd := l.command(t)
	cmd.Env = append(cmd.Env, "WORKER="+name, "ENDPOINTS="+strings.Join(a.endpoints, ","), "VIA="+a.proxy,
		"POLICY="+policy, "PASSWORD="+a.password)
	return worker{program: startProgram(t, name, cmd, nil), library: l, faults: a.faults}
}

// startWorkers starts one worker for each library and policy.
func startWorkers(t *testing.T, prefix string, a access, libraries ...library) (workers []worker) {
	t.Helper()
	for _, l := range libraries {
		for _, policy := range l.policies {
			workers = append(workers, startWorker(t, prefix+l.name+"/"+policy, l, policy, a))
		}
		if l.policies == nil {
			workers = append(workers, startWorker(t, prefix+l.name, l, "", a))
		}
	}
	return workers
}

// results counts what a worker has reported.
type results struct {
	puts, gets, events, renewals int
	listedBytes, deletedBytes    int
	failures                     []string
}

// results parses the worker's output. It ends the test at a stale read, a swap that was wrongly refused, a lost lease,
// a missed or repeated event, or a failure that no fault explains.
func (w worker) results(t *testing.T) (r results) {
	t.Helper()
	w.mustRun(t)
	written, refused := 0, -1
	for line := range strings.Lines(w.read(t, "stdout")) {
		line = strings.TrimSpace(line)
		kind, value, _ := strings.Cut(line, " ")
		number, err := strconv.Atoi(value)
		switch {
		case kind == "failed" && w.faults:
			r.failures = append(r.failures, value)
		case err != nil:
			t.Fatalf("%s reported %q after %d puts and %d events", w.name, line, r.puts, r.events)
		case kind == "listed":
			r.listedBytes = number
		case kind == "deleted":
			r.deletedBytes += number
		case kind == "put" && number > written:
			r.puts, written = r.puts+1, number
		case kind == "refused": // a swap that had failed can still take effect
			refused = number
		case kind == "got" && number == refused:
			t.Fatalf("%s cannot swap at revision %d, although its key still has that revision", w.name, number)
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

func (w worker) work(t *testing.T) {
	t.Helper()
	awaitWork(t, []worker{w})
}

// receiveLarge checks the worker's first read. It then deletes the large keys, whose values the watch must deliver.
func (w worker) receiveLarge(t *testing.T, admin *clientv3.Client) {
	t.Helper()
	if listed := w.results(t).listedBytes; listed != largeBytes {
		t.Fatalf("%s has listed %d bytes, want %d", w.name, listed, largeBytes)
	}
	_, err := admin.Delete(wait.Context(t), largePrefix(w.name), clientv3.WithPrefix())
	testkit.Check(t, err)
	patiently.Until(t, func(context.Context) error {
		if deleted := w.results(t).deletedBytes; deleted != largeBytes {
			return fmt.Errorf("the watch of %s has delivered %d deleted bytes, want %d", w.name, deleted, largeBytes)
		}
		return nil
	})
}

// wantHeld checks the keys that the worker attached to its leases, once, at the start.
func (w worker) wantHeld(t *testing.T, admin *clientv3.Client) {
	t.Helper()
	wantLeased(t, admin, "/held/"+w.name)
	if !w.library.noLock {
		wantLeased(t, admin, "/locks/"+w.name)
	}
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
				failures := distinct(r.failures[len(was.failures):])
				return fmt.Errorf("%s is stuck after %d gets, %d renewals, %d events and the failures %q", w.name,
					r.gets-was.gets, r.renewals-was.renewals, r.events-was.events, failures)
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
