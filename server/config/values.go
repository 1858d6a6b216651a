package config

import (
	"errors"
	"fmt"
	"maps"
	"net/url"
	"slices"
	"strings"

	"sluice/runtime/settings"
	"sluice/server/access/browser"
)

// tuneValue collects settings, several to a flag or one to each.
type tuneValue struct{ list *[]string }

func (v tuneValue) String() string { return strings.Join(*v.list, ",") }

// Set adds the well-formed entries, even if it returns an error for others.
func (v tuneValue) Set(text string) (err error) {
	previous := ""
	for pair := range strings.SplitSeq(text, ",") {
		name, value, sets := strings.Cut(pair, "=")
		name = strings.TrimSpace(name)
		switch _, known := settings.Lookup(name); {
		case name == "" && !sets && previous != "": // a trailing or doubled comma
		case !known && previous == sharesSetting:
			err = errors.Join(err,
				fmt.Errorf("%q is not a setting, and a comma ends the value of %s here: use --%[2]s", name, previous))
			*v.list, previous = (*v.list)[:len(*v.list)-1], name // a part of a rule could be stricter than all of it
		case !sets || name == "":
			err = errors.Join(err, fmt.Errorf("want name=value, not %q", pair))
		default:
			*v.list, previous = append(*v.list, name+"="+strings.TrimSpace(value)), name
		}
	}
	return err
}

// urlsValue is a comma-separated set of URLs. As in etcd, a value replaces the set unless it is empty or a single URL
// that is already in the set.
type urlsValue struct{ urls *URLs }

func (v urlsValue) String() string { return v.urls.String() }

func (v urlsValue) Set(text string) error {
	if text == "" || slices.Contains(v.urls.Strings(), text) {
		return nil
	}
	urls, err := ParseURLs(strings.Split(text, ","))
	if err != nil {
		return err
	}
	*v.urls = slices.CompactFunc(urls, func(a, b url.URL) bool { return a.String() == b.String() })
	return nil
}

// originsValue is a set of URLs or "*". Each needs a scheme and a port, and the empty text is an error,
// whatever etcd's help says. As in etcd, "*" or a single URL that is already in the set does not replace the set.
type originsValue struct{ set *[]string }

func (v originsValue) String() string { return strings.Join(*v.set, ",") }

func (v originsValue) Set(text string) error {
	if slices.Contains(*v.set, text) {
		return nil
	}
	if text == "*" {
		*v.set = append([]string{"*"}, *v.set...)
		return nil
	}
	origins := strings.Split(text, ",")
	for i, origin := range origins { // unlike etcd, accept an origin as a browser prints it
		origins[i] = browser.ListedForm(strings.TrimSpace(origin))
	}
	urls, err := ParseURLs(origins)
	if err != nil {
		return err
	}
	*v.set = slices.Compact(urls.Strings())
	return nil
}

// listValue is a comma-separated list of texts; the empty text is a list of one empty text, as in etcd.
type listValue struct {
	list   *[]string
	unique bool // sorted, without duplicates
}

func (v listValue) String() string { return strings.Join(*v.list, ",") }

func (v listValue) Set(text string) error {
	list := strings.Split(text, ",")
	if v.unique {
		slices.Sort(list)
		list = slices.Compact(list)
	}
	*v.list = list
	return nil
}

// headersValue is a comma-separated list of name=value pairs. Its text hides the values, which may be secrets.
type headersValue struct{ headers *map[string]string }

func (v headersValue) String() string { return strings.Join(slices.Sorted(maps.Keys(*v.headers)), ",") }

func (v headersValue) Set(text string) error {
	headers := map[string]string{}
	for i, pair := range strings.Split(text, ",") {
		name, value, ok := strings.Cut(pair, "=")
		if name = strings.ToLower(strings.TrimSpace(name)); !ok || name == "" {
			return fmt.Errorf("entry %d is not of the form name=value", i+1)
		}
		headers[name] = strings.TrimSpace(value)
	}
	*v.headers = headers
	return nil
}

// enumValue accepts the listed texts only.
type enumValue struct {
	text    *string
	allowed []string
	list    bool // several values may be given, as to --v2-deprecation
}

func (v enumValue) String() string { return *v.text }

func (v enumValue) Set(text string) error {
	if v.list {
		for item := range strings.SplitSeq(text, ",") {
			if !slices.Contains(v.allowed, item) {
				return fmt.Errorf("invalid value %q", item)
			}
		}
	} else if !slices.Contains(v.allowed, text) {
		return errors.New("invalid value")
	}
	*v.text = text
	return nil
}

type gatesValue struct{ gates *FeatureGates }

func (v gatesValue) String() string { return v.gates.String() }

func (v gatesValue) Set(text string) error {
	gates, err := v.gates.with(text)
	if err != nil {
		return err
	}
	*v.gates = gates
	return nil
}

// ignoredValue belongs to the flags that etcd once had: any value is taken, none has an effect. They parse
// as booleans, so "--config foo" leaves foo as a positional argument.
type ignoredValue struct{}

func (ignoredValue) String() string   { return "" }
func (ignoredValue) Set(string) error { return nil }
func (ignoredValue) IsBoolFlag() bool { return true }
