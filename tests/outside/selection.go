package outside

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// within reports whether name is parent, or a name below it.
func within(name, parent string) bool { return name == parent || strings.HasPrefix(name, parent+"/") }

// needsSuite reports whether the arguments can select a test of suite. An argument that begins with the name of a
// suite selects only from that one, unless it has alternatives.
func needsSuite(suite string, suites, args []string) bool {
	return len(args) == 0 || slices.ContainsFunc(args, func(arg string) bool {
		related := func(name string) bool { return within(arg, name) || within(name, arg) }
		return related(suite) || !slices.ContainsFunc(suites, related) || strings.Contains(arg, "|")
	})
}

// selectTests returns the tests that the arguments select, or all if there are none. An argument is the name of a test,
// the leading elements of such a name, or else a regular expression.
func selectTests(tests, args []string) ([]string, error) {
	chosen := map[string]bool{}
	for _, arg := range args {
		matches := func(test string) bool { return within(test, arg) }
		if !slices.ContainsFunc(tests, matches) {
			pattern, err := regexp.Compile(arg)
			if err != nil {
				return nil, fmt.Errorf("%q is neither a test nor a regular expression: %w", arg, err)
			}
			matches = pattern.MatchString
		}
		if !slices.ContainsFunc(tests, matches) {
			return nil, fmt.Errorf("%q selects no test; -list prints their names", arg)
		}
		for _, test := range tests {
			chosen[test] = chosen[test] || matches(test)
		}
	}
	return slices.DeleteFunc(slices.Clone(tests), func(test string) bool { return len(args) > 0 && !chosen[test] }), nil
}
