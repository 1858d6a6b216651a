package outside

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
)

// failure is an entry of testdata/failures.txt.
type failure struct {
	hangs      bool   // the test waits forever, so it gets a short timeout
	tries      int    // a test that passes only by chance is repeated until it fails, up to this many runs
	setting    string // the test fails only at times, so it runs with this variable, and must then pass
	difference string // text of its row in docs/differences.md
}

// chanceTries suits a test that passes in one run of three.
const chanceTries = 6

// expectations are the results other than a pass that do not fail a run.
type expectations struct {
	failures map[string]failure // by test or case
	skips    map[string]int     // number of skipped cases, by test
}

// parseExpectations reads the contents of testdata/failures.txt and testdata/skips.txt.
func parseExpectations(failures, skips string) (expectations, error) {
	e := expectations{map[string]failure{}, map[string]int{}}
	for _, row := range rows(failures) {
		if len(row) != 4 || slices.Contains(row, "") {
			return e, fmt.Errorf("failure %q: expected NAME | RESULT | REASON | DIFFERENCE", row[0])
		}
		f := failure{difference: row[3]}
		switch setting, needs := strings.CutPrefix(row[1], "needs "); {
		case needs:
			f.setting = setting
		case row[1] == "hangs":
			f.hangs = true
		case row[1] == "mostly hangs":
			f.hangs, f.tries = true, chanceTries
		case row[1] != "fails":
			return e, fmt.Errorf("failure %q: expected the result fails, hangs, mostly hangs or needs NAME=VALUE", row[0])
		}
		e.failures[row[0]] = f
	}
	for _, row := range rows(skips) {
		if len(row) != 3 || slices.Contains(row, "") {
			return e, fmt.Errorf("skip %q: expected NAME | CASES | REASON", row[0])
		}
		cases, err := strconv.Atoi(row[1])
		if err != nil || cases < 1 {
			return e, fmt.Errorf("skip %q: %q is not a positive number of cases", row[0], row[1])
		}
		e.skips[row[0]] = cases
	}
	return e, nil
}

// rows splits each line at "|", and ignores comments and empty lines.
func rows(text string) (all [][]string) {
	for line := range strings.Lines(text) {
		if strings.TrimSpace(line) == "" || strings.HasPrefix(line, "#") {
			continue
		}
		row := strings.Split(line, "|")
		for i := range row {
			row[i] = strings.TrimSpace(row[i])
		}
		all = append(all, row)
	}
	return all
}

// settle runs a test, again after each pass that its entry attributes to chance, and returns the last result.
func (f failure) settle(run func() result) result {
	r := run()
	for tries := 1; tries < f.tries && len(r.failed) == 0; tries++ {
		r = run()
	}
	return r
}

func (e expectations) mustFail(name string) bool {
	f, listed := e.failures[name]
	return listed && f.setting == ""
}

// surprises describes each way in which the result of a test differs from the lists.
func (e expectations) surprises(test string, r result) (found []string) {
	for _, name := range r.failed {
		if !e.mustFail(name) {
			found = append(found, name+" failed or did not finish")
		}
	}
	for _, name := range slices.Sorted(maps.Keys(e.failures)) {
		if within(name, test) && e.mustFail(name) && !slices.Contains(r.failed, name) {
			found = append(found, name+" is listed in failures.txt, but did not fail")
		}
	}
	if !e.mustFail(test) && len(found) == 0 && len(r.skipped) != e.skips[test] {
		found = append(found, fmt.Sprintf("skips.txt expects %d skipped cases, found %d: %s",
			e.skips[test], len(r.skipped), strings.Join(r.skipped, " ")))
	}
	return found
}

// stale returns the listed names in suite that belong to none of its tests.
func (e expectations) stale(suite string, tests []string) []string {
	names := slices.AppendSeq(slices.Collect(maps.Keys(e.failures)), maps.Keys(e.skips))
	slices.Sort(names)
	return slices.DeleteFunc(names, func(name string) bool {
		return !within(name, suite) || slices.ContainsFunc(tests, func(test string) bool { return within(name, test) })
	})
}

// undocumented returns the failures whose text is missing from the page of differences.
func (e expectations) undocumented(page string) []string {
	page = strings.Join(strings.Fields(page), " ")
	return slices.DeleteFunc(slices.Sorted(maps.Keys(e.failures)), func(name string) bool {
		return strings.Contains(page, e.failures[name].difference)
	})
}
