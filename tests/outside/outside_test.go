//go:build integration || long

package outside

import (
	"os"
	"slices"
	"strings"
	"testing"

	"sluice/tests/testkit"
)

func readFile(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile(path)
	testkit.Check(t, err)
	return string(text)
}

func readExpectations(t *testing.T) expectations {
	t.Helper()
	e, err := parseExpectations(readFile(t, "testdata/failures.txt"), readFile(t, "testdata/skips.txt"))
	testkit.Check(t, err)
	return e
}

func TestEveryListedFailureIsADocumentedDifference(t *testing.T) {
	e := readExpectations(t)
	for _, name := range e.undocumented(readFile(t, "../../docs/differences.md")) {
		t.Errorf("%s: docs/differences.md does not say %q", name, e.failures[name].difference)
	}
}

func exampleLists(t *testing.T) expectations {
	t.Helper()
	e, err := parseExpectations(
		"# comment\n\ns/TestKnown | hangs | reason | first row\ns/TestPart/bad | fails | reason | second row\n"+
			"s/TestRace | needs A=1 | reason | first row\n",
		"s/TestSkips | 1 | reason\n")
	testkit.Check(t, err)
	return e
}

// verbose turns "FAIL TestA, PASS TestA/b" into the output of a test binary.
func verbose(results string) (output string) {
	for item := range strings.SplitSeq(results, ", ") {
		if status, name, ok := strings.Cut(item, " "); ok && strings.HasPrefix(name, "Test") {
			item = strings.Repeat("    ", strings.Count(name, "/")) + "--- " + status + ": " + name + " (0.01s)"
		}
		output += item + "\n"
	}
	return output
}

func TestOnlyListedResultsAreAccepted(t *testing.T) {
	const failed, stale, skips = "failed or did not finish", "is listed in failures.txt, but", "skips.txt expects"
	const leak = "Unexpected goroutines running after all test(s)."
	for name, c := range map[string]struct {
		test, results string
		exitedCleanly bool
		want          string
	}{
		"pass":                    {"TestA", "PASS TestA, PASS TestA/b", true, ""},
		"failure":                 {"TestA", "FAIL TestA", false, "s/TestA " + failed},
		"never ran":               {"TestA", "", true, failed},
		"only another test ran":   {"TestA", "PASS TestAB", true, failed},
		"timeout":                 {"TestA", "panic: test timed out", false, failed},
		"bad exit after a pass":   {"TestA", "PASS TestA", false, failed},
		"skip":                    {"TestA", "SKIP TestA", true, skips},
		"skipped case":            {"TestA", "PASS TestA, PASS TestA/b, SKIP TestA/c", true, "found 1: s/TestA/c"},
		"scenario":                {"TestA/b/c", "PASS TestA, PASS TestA/b/c", true, ""},
		"scenario never ran":      {"TestA/b/c", "PASS TestA", true, failed},
		"listed skip":             {"TestSkips", "PASS TestSkips, PASS TestSkips/a, SKIP TestSkips/b", true, ""},
		"one more skip":           {"TestSkips", "PASS TestSkips, SKIP TestSkips/a, SKIP TestSkips/b", true, skips},
		"listed skip passes":      {"TestSkips", "PASS TestSkips", true, skips},
		"listed failure":          {"TestKnown", "panic: test timed out", false, ""},
		"listed failure passes":   {"TestKnown", "PASS TestKnown", true, stale},
		"listed failure skips":    {"TestKnown", "SKIP TestKnown", true, stale},
		"passes with its setting": {"TestRace", "PASS TestRace", true, ""},
		"fails with its setting":  {"TestRace", "FAIL TestRace", false, failed},
		"skips with its setting":  {"TestRace", "SKIP TestRace", true, skips},
		"leak in the test binary": {"TestA", "PASS TestA, PASS, " + leak, false, ""},
		"longer name":             {"TestKnownToo", "FAIL TestKnownToo", false, failed},
		"listed case":             {"TestPart", "FAIL TestPart, FAIL TestPart/bad, PASS TestPart/ok", false, ""},
		"listed case passes":      {"TestPart", "PASS TestPart, PASS TestPart/bad", true, stale},
		"its sibling fails":       {"TestPart", "FAIL TestPart, FAIL TestPart/bad, FAIL TestPart/ok", false, failed},
		"its sibling skips":       {"TestPart", "FAIL TestPart, FAIL TestPart/bad, SKIP TestPart/ok", false, skips},
		"listed case panics":      {"TestPart", "FAIL TestPart, FAIL TestPart/bad, panic: nil", false, failed},
		"only the parent fails":   {"TestA", "FAIL TestA, PASS TestA/b", false, "s/TestA " + failed},
		"parent of a listed case": {"TestPart", "FAIL TestPart, PASS TestPart/bad", false, stale},
	} {
		r := parseResult("s", "s/"+c.test, verbose(c.results), c.exitedCleanly)
		got := strings.Join(exampleLists(t).surprises("s/"+c.test, r), "\n")
		if (got == "") != (c.want == "") || !strings.Contains(got, c.want) {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

func TestEntriesNeedATestAndADifference(t *testing.T) {
	e := exampleLists(t)
	tests := []string{"s/TestPart", "s/TestKnownToo", "s/TestRace"}
	if got := e.stale("s", tests); !slices.Equal(got, []string{"s/TestKnown", "s/TestSkips"}) {
		t.Errorf("stale entries: %v", got)
	}
	if got := e.stale("other", nil); len(got) > 0 {
		t.Errorf("stale entries of another suite: %v", got)
	}
	if got := e.undocumented("| The first\n  row |"); !slices.Equal(got, []string{"s/TestPart/bad"}) {
		t.Errorf("undocumented entries: %v", got)
	}
}

func TestMalformedEntriesAreRefused(t *testing.T) {
	for _, lists := range [][2]string{
		{"s/TestA", ""},
		{"s/TestA | fails | reason |", ""},
		{"s/TestA | flaky | reason | row", ""},
		{"", "s/TestA | 1"},
		{"", "s/TestA | 0 | reason"},
		{"", "s/TestA | some | reason"},
	} {
		if _, err := parseExpectations(lists[0], lists[1]); err == nil || !strings.Contains(err.Error(), "s/TestA") {
			t.Errorf("%q: got error %v", lists, err)
		}
	}
}

func TestArgumentsSelectByNameOrPattern(t *testing.T) {
	tests := []string{"e2e/TestWatch", "e2e/TestWatchTLS", "proxy/TestWatch", "k/cacher/TestProxy", "k/etcd3/TestGet"}
	for args, want := range map[string]string{
		"":                  strings.Join(tests, " "),
		"proxy":             "proxy/TestWatch",
		"k":                 "k/cacher/TestProxy k/etcd3/TestGet",
		"e2e/TestWatch":     "e2e/TestWatch",
		"Watch$":            "e2e/TestWatch proxy/TestWatch",
		"TLS e2e k/etcd3":   "e2e/TestWatch e2e/TestWatchTLS k/etcd3/TestGet",
		"e2e Lease":         `"Lease" selects no test; -list prints their names`,
		"e2e/TestWatch/sub": `"e2e/TestWatch/sub" selects no test; -list prints their names`,
		"(":                 `"(" is neither a test nor a regular expression`,
	} {
		selected, err := selectTests(tests, strings.Fields(args))
		got := strings.Join(selected, " ")
		if err != nil {
			got, _, _ = strings.Cut(err.Error(), ":")
		}
		if got != want {
			t.Errorf("%q: got %q, want %q", args, got, want)
		}
	}
}

func TestOnlyTheNamedSuitesAreBuilt(t *testing.T) {
	suites := []string{"e2e", "k/cacher", "k/etcd3"}
	for args, want := range map[string]string{
		"":                    "e2e k/cacher k/etcd3",
		"Watch":               "e2e k/cacher k/etcd3",
		"e2e/TestA|TestB":     "e2e k/cacher k/etcd3",
		"k":                   "k/cacher k/etcd3",
		"e2e k/etcd3/TestGet": "e2e k/etcd3",
	} {
		got := slices.DeleteFunc(slices.Clone(suites), func(s string) bool {
			return !needsSuite(s, suites, strings.Fields(args))
		})
		if strings.Join(got, " ") != want {
			t.Errorf("%q: got %v, want %s", args, got, want)
		}
	}
}

func TestOnlyATestThatMostlyHangsIsRepeatedAfterAPass(t *testing.T) {
	const name = "e2e/TestA"
	for _, c := range []struct {
		listed         string
		passes, runs   int
		wantsSurprises bool
	}{
		{"hangs", 1, 1, true},
		{"mostly hangs", 0, 1, false},
		{"mostly hangs", chanceTries - 1, chanceTries, false},
		{"mostly hangs", chanceTries, chanceTries, true},
	} {
		e, err := parseExpectations(name+" | "+c.listed+" | reason | row", "")
		if err != nil {
			t.Fatal(err)
		}
		runs := 0
		r := e.failures[name].settle(func() result {
			runs++
			if runs <= c.passes {
				return result{passed: []string{name}}
			}
			return result{failed: []string{name}}
		})
		if surprises := e.surprises(name, r); runs != c.runs || len(surprises) > 0 != c.wantsSurprises {
			t.Errorf("%+v: %d runs, surprises %q", c, runs, surprises)
		}
	}
}
