//go:build integration || long

package outside

import (
	"context"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"sluice/tests/testkit"
	"sluice/tests/testkit/optional"
)

var (
	_        = flag.Bool("outside", false, "run the outside tests that the arguments select, or all")
	listOnly = flag.Bool("list", false, "print the names of the selected tests instead of running them")
	jobs     = flag.Int("jobs", 4, "number of tests that run at once")
)

const (
	timeout     = 6 * time.Minute  // the slowest test needs a little over two
	hangTimeout = 30 * time.Second // for the tests that are listed as hanging
)

// timed matches the tests that assert a latency, or that need both cores to meet a deadline.
var timed = regexp.MustCompile(`/Test(WatchDelay\w+|GracefulShutdown|CtlV3AuthCertCNWithWithConcurrentOperation|` +
	`CtlV3AuthFromKeyPerm|EtcdHealthyWithTinySnapshotCatchupEntries)$`)

func TestMain(m *testing.M) {
	optional.Tests("outside", "TestOutsideSuites")
	code := m.Run()
	testkit.CleanUp()
	os.Exit(code)
}

// job is one test. The goroutine that runs it owns it until its pool has finished.
type job struct {
	suite *builtSuite
	name  string

	result    result
	surprises []string
	listed    bool // it failed, or needed a setting
}

// runner runs jobs and reports their results.
type runner struct {
	t        *testing.T
	expected expectations
	logs     string
}

func TestOutsideSuites(t *testing.T) {
	if *jobs < 1 {
		t.Fatalf("-jobs must be at least 1, got %d", *jobs)
	}
	r := runner{t: t, expected: readExpectations(t), logs: os.Getenv("CI_LOGS")}
	all := r.selectJobs(flag.Args())
	if *listOnly {
		for _, j := range all {
			fmt.Println(j.name)
		}
		return
	}
	if r.logs == "" {
		dir, err := os.MkdirTemp("", "sluice-outside-") //nolint:usetesting // the logs outlive the test
		testkit.Check(t, err)
		defer func() { _ = os.Remove(dir) }() // only if it is empty
		r.logs = dir
	}
	testkit.Check(t, os.MkdirAll(r.logs, 0o755))
	fmt.Printf("running %d tests against %s\n", len(all), testkit.Sluice(t))
	ctx, stop := signal.NotifyContext(t.Context(), syscall.SIGINT, syscall.SIGTERM)
	defer stop()
	for width := *jobs; width > 0; width-- {
		r.runAll(ctx, filter(all, func(j *job) bool { return j.width() == width }), width)
	}
	r.summarize(all)
}

// selectJobs builds the suites that the arguments need, and returns the selected tests.
func (r runner) selectJobs(args []string) (all []*job) {
	var suiteNames, tests []string
	for _, s := range suites {
		suiteNames = append(suiteNames, s.name)
	}
	for _, s := range suites {
		if !needsSuite(s.name, suiteNames, args) {
			continue
		}
		fmt.Fprintln(os.Stderr, "building", s.name)
		built := s.build(r.t)
		for _, name := range built.list(r.t) {
			tests, all = append(tests, name), append(all, &job{suite: built, name: name})
		}
		for _, name := range r.expected.stale(s.name, tests) {
			r.t.Errorf("%s is listed in testdata, but is not a test", name)
		}
	}
	tests, err := selectTests(tests, args)
	testkit.Check(r.t, err)
	return filter(all, func(j *job) bool { return slices.Contains(tests, j.name) })
}

func filter(all []*job, keep func(*job) bool) []*job {
	return slices.DeleteFunc(slices.Clone(all), func(j *job) bool { return !keep(j) })
}

// width is the number of tests that run at once while this one does.
func (j *job) width() int {
	switch {
	case timed.MatchString(j.name):
		return 1
	case j.suite.name == "robust":
		return min(2, *jobs)
	}
	return *jobs
}

func (r runner) runAll(ctx context.Context, all []*job, width int) {
	var pool errgroup.Group
	pool.SetLimit(width)
	for _, j := range all {
		pool.Go(func() error { return r.run(ctx, j) })
	}
	testkit.Check(r.t, pool.Wait())
}

// run runs one test and prints its line. It returns an error only after an interrupt, or if writing to the logs fails.
func (r runner) run(ctx context.Context, j *job) error {
	limit, listed := timeout, r.expected.failures[j.name]
	if listed.hangs {
		limit = hangTimeout
	}
	// A robustness scenario saves its history and data directories there.
	report := filepath.Join(r.logs, strings.ReplaceAll(j.name, "/", "."))
	env := append(strings.Fields(listed.setting), "RESULTS_DIR="+report)
	start := time.Now()
	var output string
	var err error
	j.result = listed.settle(func() result {
		output, err = j.suite.execute(ctx, limit, j.suite.flags(j.name), env)
		return parseResult(j.suite.name, j.name, output, err == nil)
	})
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	j.listed = len(j.result.failed) > 0 || listed.setting != ""
	j.surprises = r.expected.surprises(j.name, j.result)
	line := fmt.Sprintf("%-7s %s %.1fs", j.status(), j.name, time.Since(start).Seconds())
	if len(j.surprises) == 0 {
		fmt.Println(line)
		return os.RemoveAll(report)
	}
	log := report + ".log"
	fmt.Printf("%s, log: %s\n", line, log)
	return os.WriteFile(log, fmt.Appendf(nil, "%s\nerror of the process: %v\n", output, err), 0o644)
}

func (j *job) status() string {
	switch {
	case len(j.surprises) > 0:
		return "FAILED"
	case j.listed:
		return "listed"
	case len(j.result.passed) == 0:
		return "skipped"
	}
	return "passed"
}

func (r runner) summarize(all []*job) {
	fmt.Println()
	for _, s := range suites {
		counts := map[string]int{}
		for _, j := range filter(all, func(j *job) bool { return j.suite.name == s.name }) {
			counts[j.status()]++
		}
		if len(counts) > 0 {
			fmt.Printf("%-20s %3d passed, %2d skipped, %d listed as failing, %d FAILED\n",
				s.name, counts["passed"], counts["skipped"], counts["listed"], counts["FAILED"])
		}
	}
	for _, j := range all {
		for _, surprise := range j.surprises {
			r.t.Errorf("%s: %s", j.name, surprise)
		}
	}
}
