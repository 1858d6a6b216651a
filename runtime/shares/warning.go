package shares

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"unicode"

	"sluice/stages/propose"
)

// Warning describes the valid rules that probably do not match what their author meant, or returns "". It names rules
// by position, so that it reveals no key.
func Warning(list []propose.Share) string {
	var warnings []string
	for i := range list {
		s := &list[i]
		if slip := slipIn(s.User + s.Prefix); slip != "" {
			warnings = append(warnings, fmt.Sprintf("the name in rule %d %s, which is matched literally", i+1, slip))
		}
		if j := slices.IndexFunc(list[:i], func(earlier propose.Share) bool { return hides(&earlier, s) }); j >= 0 {
			warnings = append(warnings,
				fmt.Sprintf("the weight and rate limits of rule %d never apply, because rule %d matches first", i+1, j+1))
		}
	}
	return strings.Join(warnings, "; ")
}

var misspeltOption = regexp.MustCompile(`:[\w-]+=\d`)

func slipIn(name string) string {
	switch {
	case ruleSyntax.MatchString(name), misspeltOption.MatchString(name):
		return "contains a part of a rule"
	case strings.HasSuffix(name, "/:"):
		return "ends with a colon"
	case strings.Contains(name, ",/"), strings.Contains(name, ", /"):
		return "looks like a list of prefixes"
	case strings.Contains(name, "*"):
		return "contains an asterisk"
	case strings.IndexAny(strings.TrimSpace(name), `'"‘“`+"`") == 0:
		return "begins with a quotation mark"
	case name != strings.TrimSpace(name):
		return "begins or ends with white space"
	case strings.Contains(name, "${"), strings.Contains(name, "$("), strings.Contains(name, "{{"):
		return "contains a placeholder"
	case strings.ContainsFunc(name, func(r rune) bool { return unicode.Is(unicode.Cf, r) }):
		return "contains an invisible character"
	}
	return ""
}
