package shares

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"sluice/stages/propose"
)

// none is the value with which Set removes an option.
const none = "none"

// Set returns list with the rules of text added. If list has a rule for the same user or prefix, only the given options
// of that rule change, and the value "none" removes one. A new rule goes last, or before a rule that would hide it.
func Set(list []propose.Share, text string) ([]propose.Share, error) {
	rules := split(text)
	if len(rules) == 0 {
		return nil, errNothing
	}
	list = slices.Clone(list)
	for _, rule := range rules {
		var err error
		if list, err = setRule(list, rule); err != nil {
			return nil, fmt.Errorf("%q: %w", rule, err)
		}
	}
	return list, nil
}

func setRule(list []propose.Share, rule string) ([]propose.Share, error) {
	s, given, err := parseSubject(rule, true)
	if err != nil {
		return nil, err
	}
	at := index(list, s.Name())
	if at >= 0 {
		s = list[at]
	}
	switch err := setOptions(&s, given); {
	case err != nil:
		return nil, err
	case at >= 0:
		list[at] = s
		return list, nil
	case len(list) >= propose.ShareRoom:
		return nil, errTooMany
	}
	at = slices.IndexFunc(list, func(earlier propose.Share) bool { return hides(&earlier, &s) })
	if at < 0 {
		at = len(list)
	}
	return slices.Insert(list, at, s), nil
}

// Remove returns list without the rule for subject, which is user=NAME or prefix=KEY, and whether it had one.
func Remove(list []propose.Share, subject string) (rest []propose.Share, found bool) {
	rest = slices.DeleteFunc(slices.Clone(list), func(s propose.Share) bool {
		return Subject(s) == subject || s.Name() == subject || Format([]propose.Share{s}) == subject
	})
	return rest, len(rest) < len(list)
}

var errLastOption = errors.New("no option would be left; remove the rule instead")

func index(list []propose.Share, name string) int {
	return slices.IndexFunc(list, func(s propose.Share) bool { return s.Name() == name })
}

// hides reports whether earlier matches every write that later matches.
func hides(earlier, later *propose.Share) bool {
	return earlier.Regulates() && later.Regulates() && !earlier.OfUser && strings.HasPrefix(later.Prefix, earlier.Prefix)
}

// Limiting returns the subject of the rule that most probably limits a user's calls below a prefix, or "".
func Limiting(list []propose.Share, user, prefix string) string {
	list = slices.DeleteFunc(slices.Clone(list), func(s propose.Share) bool {
		limits := s.ReadBytesPerSecond > 0 || s.RequestsPerSecond > 0 || s.BytesPerSecond > 0 || s.WaitingMax > 0
		return !limits || s.OfUser && s.User != user
	})
	for _, s := range list {
		if len(list) == 1 || s.OfUser || strings.HasPrefix(prefix, s.Prefix) ||
			prefix != "" && strings.HasPrefix(s.Prefix, prefix) {
			return Subject(s)
		}
	}
	return ""
}
