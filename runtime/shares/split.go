package shares

import (
	"regexp"
	"strconv"
	"strings"
)

const optionNames = `weight|requests-per-second|(?:read-)?bytes-per-second|waiting-max|bytes-max|keys-max|quota`

var (
	ruleStart   = regexp.MustCompile(`^\s*(user|prefix)\s*=`)
	optionStart = regexp.MustCompile(`^(` + optionNames + `)\s*=`)
	nextRule    = regexp.MustCompile(`[,\s]+(user|prefix)\s*=`)
	// ruleSyntax matches a name that has swallowed a part of a rule, because a separator is wrong.
	ruleSyntax = regexp.MustCompile(`[:,\s](user|prefix|` + optionNames + `)\s*=`)
	// optionsBegun matches a text that is more than a name. Without that, "cn=a,user=b" is one name.
	optionsBegun = regexp.MustCompile(`:|(^|[,\s])(` + optionNames + `)\s*=`)
)

// split returns the texts of the rules. A rule ends at a semicolon or line break, unless one of its options follows.
// Once its options have begun, it also ends at a comma or space before another rule.
func split(text string) (rules []string) {
	for {
		text = strings.TrimLeft(text, ",; \t\r\n")
		if text == "" {
			return rules
		}
		end := endOfRule(text, ";\n")
		start := endOfName(text)
		for _, next := range nextRule.FindAllStringIndex(text[start:end], -1) {
			if optionsBegun.MatchString(text[start : start+next[0]]) {
				end = start + next[0]
				break
			}
		}
		rule := strings.TrimRight(text[:end], ", \t\r")
		switch text = text[end:]; {
		case len(rules) == 0 || !optionStart.MatchString(rule):
			rules = append(rules, rule)
		case strings.HasSuffix(rules[len(rules)-1], ":"):
			rules[len(rules)-1] += rule
		default:
			rules[len(rules)-1] += "," + rule
		}
	}
}

// splitAtSemicolons is split for a text whose unquoted names may contain any other character.
func splitAtSemicolons(text string) (rules []string) {
	for text = strings.TrimSpace(text); text != ""; {
		end := endOfRule(text, ";")
		rules, text = append(rules, text[:end]), strings.TrimSpace(strings.TrimPrefix(text[end:], ";"))
	}
	return rules
}

// endOfRule returns the position of the first separator that is outside a quoted name, or the length of text.
func endOfRule(text, separators string) int {
	start := endOfName(text)
	if i := strings.IndexAny(text[start:], separators); i >= 0 {
		return start + i
	}
	return len(text)
}

// endOfName returns the position behind the quoted name of the first rule, or 0 if that has none.
func endOfName(text string) int {
	start := len(ruleStart.FindString(text))
	if quoted, err := strconv.QuotedPrefix(text[start:]); start > 0 && err == nil && quoted[0] == '"' {
		return start + len(quoted)
	}
	return 0
}
