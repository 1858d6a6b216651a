package outside

import (
	"maps"
	"regexp"
	"slices"
	"strings"
)

// result has the cases of one test. A case is a subtest without subtests, or the test itself if it has none.
type result struct {
	passed, skipped []string
	failed          []string // includes the test itself if it crashed, timed out or never ran
}

var resultLine = regexp.MustCompile(`(?m)^ *--- (PASS|FAIL|SKIP): (\S+) \([0-9.]+s\)$`)

// leakAfterPass comes from etcd's check for goroutines that remain in the test binary. It fails with any server if the
// last test stops one without waiting for it.
const leakAfterPass = "\nPASS\nUnexpected goroutines running after all test(s)."

// parseResult reads the verbose output of a process that ran one test of suite.
func parseResult(suite, test, output string, exitedCleanly bool) result {
	statuses := map[string]string{}
	for _, match := range resultLine.FindAllStringSubmatch(output, -1) {
		if name := suite + "/" + match[2]; within(name, test) {
			statuses[name] = match[1]
		}
	}
	var r result
	names := slices.Sorted(maps.Keys(statuses))
	for _, name := range names {
		status := statuses[name]
		// A parent repeats the result of its subtests, unless it has failed by itself.
		if slices.ContainsFunc(names, func(sub string) bool {
			return strings.HasPrefix(sub, name+"/") && (status != "FAIL" || statuses[sub] == "FAIL")
		}) {
			continue
		}
		switch status {
		case "PASS":
			r.passed = append(r.passed, name)
		case "SKIP":
			r.skipped = append(r.skipped, name)
		default:
			r.failed = append(r.failed, name)
		}
	}
	exitedCleanly = exitedCleanly || strings.Contains(output, leakAfterPass)
	crashed := strings.Contains(output, "\npanic: ") && statuses[test] == "FAIL" // later subtests did not run
	if (statuses[test] == "" || crashed || !exitedCleanly && len(r.failed) == 0) && !slices.Contains(r.failed, test) {
		r.failed = append(r.failed, test)
	}
	return r
}
