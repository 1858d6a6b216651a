package diagnoses

import (
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// This file compares the errors in the status with those that the clients have counted.

var (
	errorCounts = regexp.MustCompile(`(\d+) (?:(?:was|were) (?:refused|rejected)|failed) \(`)
	uncounted   = regexp.MustCompile(`Calls to [^.]* are not counted|m\d started \d+ s ago|uncounted, while m\d was paused`)
)

// hasManyErrors reports whether a tenth of the attempts have ended in an error.
func (e experience) hasManyErrors() bool { return e.errors > 0 && 10*e.errors >= e.attempts }

// hidesErrors reports whether the status lacks most of many errors. It is excused if it says that it cannot count the
// calls to a member that the clients use.
func (p plan) hidesErrors(status string, felt experience) bool {
	status, _, _ = strings.Cut(oneLine(status), " Advice: ") // which repeats the rejections
	reported := 0
	for _, match := range errorCounts.FindAllStringSubmatch(status, -1) {
		n, _ := strconv.Atoi(match[1]) // the pattern has checked it
		reported += n
	}
	gaps := strings.Join(uncounted.FindAllString(status, -1), " ")
	excused := slices.ContainsFunc(p.endpoints, func(i int) bool { return strings.Contains(gaps, name(i)) })
	return felt.hasManyErrors() && 2*reported < felt.errors && !excused
}
