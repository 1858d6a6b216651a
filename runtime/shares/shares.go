// Package shares reads and writes the rules that give users and prefixes of keys a share of their own in the client
// lane, as operators write them:
//
//	user=alice:weight=300;prefix=/registry/events/:weight=50,bytes-per-second=1MiB
//
// Semicolons or line breaks separate the rules, and the first that matches a request applies. Each names its subject,
// and after a colon its options, separated by commas:
//
//	user=NAME                who is authenticated under that name
//	prefix=KEY               who writes keys that begin so, all keys if it is empty; a transaction by its first write
//	weight=PERCENT           all that matches takes turns as one client, with so much of what others get
//	requests-per-second=N    beyond it requests are refused, as with the next two
//	bytes-per-second=N       of encoded requests: 65536, 64KiB, 1.5MiB
//	waiting-max=N            requests that wait for a result
//	read-bytes-per-second=N  of responses; reads beyond it are delayed, and every such limit applies
//	bytes-max=N, keys-max=N  a quota on the live keys of a prefix; every quota applies, not only the first match
//	quota=warn               a write beyond the quota is reported but not refused; the default is quota=enforce
//
// A name that contains a separator or rule syntax, or begins with a quote, is written as a Go string: prefix="a;b".
package shares

import (
	"errors"
	"fmt"
	"strconv"
	"strings"

	"sluice/runtime/settings"
	"sluice/stages/propose"
)

const (
	weightMax  = 10_000 // percent
	rateMax    = 1 << 40
	waitingMax = 1 << 20
	quotaMax   = 1 << 50
)

// option is something that a rule may give.
type option struct {
	name string
	unit settings.Unit
	max  int64
	of   func(*propose.Share) *int64
}

func options() []option {
	return []option{
		{"weight", settings.Messages, weightMax, func(s *propose.Share) *int64 { return &s.Weight }},
		{"requests-per-second", settings.PerSecond, rateMax, func(s *propose.Share) *int64 { return &s.RequestsPerSecond }},
		{"bytes-per-second", settings.Bytes, rateMax, func(s *propose.Share) *int64 { return &s.BytesPerSecond }},
		{"read-bytes-per-second", settings.Bytes, rateMax, func(s *propose.Share) *int64 { return &s.ReadBytesPerSecond }},
		{"waiting-max", settings.Messages, waitingMax, func(s *propose.Share) *int64 { return &s.WaitingMax }},
		{"bytes-max", settings.Bytes, quotaMax, func(s *propose.Share) *int64 { return &s.BytesMax }},
		{"keys-max", settings.Messages, quotaMax, func(s *propose.Share) *int64 { return &s.KeysMax }},
	}
}

// Parse reads rules. An error says which rules are wrong, and what would be right.
//
// Unlike Usable, it takes rule syntax in an unquoted name literally if there is no other reading, because members have
// been started with such values. Warning reports them.
func Parse(text string) (list []propose.Share, err error) {
	if list, err = Usable(text); err == nil {
		return list, nil
	}
	if list, errLiteral := parseRules(splitAtSemicolons(text), false); errLiteral == nil {
		return list, nil
	}
	return nil, err
}

// Usable returns the valid rules of text, even if there is an error, which describes all others.
func Usable(text string) ([]propose.Share, error) { return parseRules(split(text), true) }

var (
	errNothing = errors.New("rule has no options: want user=NAME:option=value or prefix=KEY:option=value")
	errTooMany = fmt.Errorf("too many rules: the limit is %d", propose.ShareRoom)
)

func parseRules(rules []string, strict bool) (list []propose.Share, _ error) {
	var wrong []error
	for i, rule := range rules {
		s, given, err := parseSubject(rule, strict)
		if err == nil {
			err = setOptions(&s, given)
		}
		switch {
		case err != nil:
		case len(list) >= propose.ShareRoom:
			err = errTooMany
		case index(list, s.Name()) >= 0:
			err = errors.New("duplicate rule: an earlier rule has the same user or prefix")
		default:
			list = append(list, s)
			continue
		}
		wrong = append(wrong, fmt.Errorf("rule %d, at %q: %w", i+1, rule, err))
	}
	return list, errors.Join(wrong...)
}

// parseSubject returns a rule without options, and the text of its options. strict refuses rule syntax in an unquoted
// name.
func parseSubject(rule string, strict bool) (s propose.Share, given string, err error) {
	kind, value, found := strings.Cut(rule, "=")
	kind = strings.TrimSpace(kind)
	if !found || kind != "user" && kind != "prefix" {
		return s, "", errors.New("want user=NAME:... or prefix=KEY:...")
	}
	name, given, err := cutName(value)
	switch {
	case err != nil:
		return s, "", err
	case strict && !strings.HasPrefix(value, `"`) && ruleSyntax.MatchString(name) && optionsBegun.MatchString(name):
		return s, "", fmt.Errorf("the name %q contains a part of a rule: write one colon after the name, separate "+
			"options with commas and rules with semicolons, or put the name in double quotes", name)
	case kind == "prefix":
		return propose.Share{Prefix: name}, given, nil
	case name == "":
		return s, "", errors.New("user name is empty")
	}
	return propose.Share{OfUser: true, User: name}, given, nil
}

// cutName splits the text after a rule's first equals sign into the name and the options.
func cutName(text string) (name, given string, err error) {
	if strings.HasPrefix(text, `"`) {
		quoted, failed := strconv.QuotedPrefix(text)
		if failed != nil {
			return "", "", errors.New("unterminated quoted string")
		}
		name, _ = strconv.Unquote(quoted)
		given, found := strings.CutPrefix(strings.TrimSpace(text[len(quoted):]), ":")
		if !found {
			return "", "", errNothing
		}
		return name, given, nil
	}
	at := strings.LastIndexByte(text, ':') // no option has one, but a key may
	if at < 0 {
		return "", "", errNothing
	}
	return text[:at], text[at+1:], nil
}

// setOptions changes the options of s that text names.
func setOptions(s *propose.Share, text string) error {
	given := map[string]bool{}
	for pair := range strings.SplitSeq(text, ",") {
		name, value, _ := strings.Cut(pair, "=")
		if name = strings.TrimSpace(name); given[name] {
			return fmt.Errorf("%s is given twice", name)
		}
		given[name] = true
		if err := setOption(s, name, strings.TrimSpace(value)); err != nil {
			return err
		}
	}
	s.WarnOnly = s.WarnOnly && s.HasQuota()
	switch {
	case given["quota"] && !s.HasQuota():
		return errors.New("quota needs bytes-max or keys-max")
	case s.OfUser && s.HasQuota():
		return errors.New("bytes-max and keys-max need a prefix, because keys have no owner")
	case !s.HasQuota() && !s.Regulates() && s.ReadBytesPerSecond == 0:
		return errLastOption
	}
	return nil
}

func setOption(s *propose.Share, name, value string) error {
	if name == "quota" {
		if value != "warn" && value != "enforce" {
			return fmt.Errorf("quota=%q: want warn or enforce; the limits are bytes-max and keys-max", value)
		}
		s.WarnOnly = value == "warn"
		return nil
	}
	var names []string
	for _, o := range options() {
		names = append(names, o.name)
		if o.name != name {
			continue
		}
		if value == none {
			*o.of(s) = 0
			return nil
		}
		n, err := o.unit.Parse(value)
		if err == nil && (n < 1 || n > o.max) {
			err = fmt.Errorf("want %s to %s", o.unit.Format(1), o.unit.Format(o.max))
		}
		if err != nil {
			return fmt.Errorf("%s=%q: %w", name, value, err)
		}
		*o.of(s) = n
		return nil
	}
	return fmt.Errorf("unknown option %q; valid options: %s, quota", name, strings.Join(names, ", "))
}

// Subject returns the part of a rule before its options: user=NAME or prefix=KEY, quoted if necessary.
func Subject(s propose.Share) string {
	kind, name, _ := strings.Cut(s.Name(), "=")
	if strings.ContainsAny(name, ";\n\r") || strings.HasPrefix(name, `"`) || !strconv.CanBackquote(name) ||
		ruleSyntax.MatchString(name) {
		name = strconv.Quote(name)
	}
	return kind + "=" + name
}

// Format writes rules so that Parse reads the same.
func Format(list []propose.Share) string {
	var b strings.Builder
	for i, s := range list {
		if i > 0 {
			b.WriteByte(';')
		}
		b.WriteString(Subject(s))
		sep := byte(':')
		for _, o := range options() {
			if n := *o.of(&s); n != 0 {
				b.WriteByte(sep)
				b.WriteString(o.name + "=" + o.unit.Format(n))
				sep = ','
			}
		}
		if s.WarnOnly {
			b.WriteString(",quota=warn")
		}
	}
	return b.String()
}
