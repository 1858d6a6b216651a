package config

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"go.uber.org/zap"

	"sluice/runtime/settings"
	"sluice/server/access/redact"
)

// fileURLError is a bad URL in the file: etcd prints it as a plain line, outside the log.
type fileURLError struct {
	name string
	err  error
}

func (e *fileURLError) Error() string {
	return fmt.Sprintf("unexpected error setting up %s: %v", e.shown(), e.err)
}

// shown keeps a slip of etcd's that scripts may match: the wrong name for the advertised client URLs.
func (e *fileURLError) shown() string {
	if e.name == "advertise-client-urls" {
		return "advertise-peer-urls"
	}
	return e.name
}

// deprecatedKeys lists, by setting, the file keys that etcd ignores but existing Sluice clusters may rely on. They
// override the setting's own key.
var deprecatedKeys = map[string][]string{"peer-skip-client-san-verification": {"peer-skip-client-san-verification"}}

// fromFile fills c from YAML or JSON text and records in explicit which settings were given. It returns the
// legacy settings, which it does not apply.
//
// Rule: contract/operations.md 1.3.
func (o *Outcome) fromFile(c *Config, text []byte, explicit map[string]bool) ([]legacyUse, error) {
	values, err := o.parseFile(text)
	if err != nil {
		return nil, err
	}
	c.Origins = map[string]settings.Origin{}
	for s := range settings.All() {
		for _, key := range slices.Concat(s.Keys(), deprecatedKeys[s.Name]) {
			n, present := values[key]
			delete(values, key)
			if !present || selectsDefault(s, n) {
				continue
			}
			if err := o.setFromFile(c, s, n); err != nil {
				if isOwn(s.Name) {
					c.ignoreUnparsed(s, settings.FromFile, err)
					continue
				}
				if s.Type == settings.GateList && n.kind == scalarNode {
					return nil, err // etcd's text
				}
				return nil, fmt.Errorf("invalid value for %s in the configuration file: %w", key, err)
			}
			c.Origins[s.Name], explicit[s.Name] = settings.FromFile, true
			if slices.Contains(deprecatedKeys[s.Name], key) {
				o.note(zap.WarnLevel, "setting has a deprecated key",
					zap.String("setting", key), zap.String("reason", "etcd ignores this key; write "+s.Keys()[0]))
			}
		}
	}
	legacy := takeLegacyKeys(values)
	o.warnUnusedKeys(values, "")
	if c.SelfSignedCertValid == 0 { // in etcd, the file treats 0 as the default but the flag does not
		c.setDefault(settings.MustLookup("self-signed-cert-validity"))
	}
	if c.InitialCluster == settings.MustLookup("initial-cluster").Default { // in the file, discovery may replace it
		explicit["initial-cluster"] = false
	}
	return legacy, nil
}

// selectsDefault reports whether a value was left empty, as templates do. In free text the empty string is a value:
// an empty auth-token turns tokens off, for example.
func selectsDefault(s settings.Spec, n node) bool {
	freeText := s.Type == settings.Text && s.Choices == nil
	return n.empty() && !freeText
}

func (o *Outcome) setFromFile(c *Config, s settings.Spec, n node) error {
	isText := s.Type == settings.Text || s.Type == settings.Enum
	switch {
	case !isText && !s.Type.Numeric() && s.Type != settings.Bool:
		return c.setListFromFile(s, n)
	case n.kind != scalarNode:
		return errors.New("want a single value; quote text that contains brackets or braces")
	case isText:
		c.field(s).SetString(n.text) // choices are checked later, with etcd's texts
		return nil
	}
	text := cmp.Or(n.resolved, n.text)
	if nanos, err := strconv.ParseInt(n.resolved, 10, 64); err == nil && s.Type == settings.Duration {
		d := time.Duration(nanos)
		if text = d.String(); d > 0 && d < time.Millisecond {
			o.note(zap.WarnLevel, "duration without a unit is read as nanoseconds; add a unit such as ms or s",
				zap.String("setting", s.Name), zap.String("value", text))
		}
	}
	if err := c.flagValue(s).Set(text); err != nil {
		return fmt.Errorf("%q: %w", n.text, explain(s, text, err))
	}
	return nil
}

// setListFromFile accepts a YAML list or the flag's comma-separated text.
func (c *Config) setListFromFile(s settings.Spec, n node) error {
	nested := func(item node) bool { return item.kind == listNode || item.kind == mapNode }
	if n.kind == mapNode || slices.ContainsFunc(n.items, nested) {
		return errors.New("want a list of strings or a comma-separated string")
	}
	var items []string
	for _, item := range n.items {
		items = append(items, item.text)
	}
	text := cmp.Or(n.text, strings.Join(items, ","))
	switch s.Type {
	case settings.URLList:
		err := withoutSecrets(s.Name, text, func(text string) (err error) {
			*pointer[URLs](c.field(s)), err = ParseURLs(strings.Split(text, ","))
			return err
		})
		if err != nil {
			return &fileURLError{s.Name, err}
		}
		return nil
	case settings.TextList, settings.TextSet, settings.ChangeList:
		if n.kind == listNode { // the items keep their order and may contain commas
			*pointer[[]string](c.field(s)) = items
			return nil
		}
	}
	return withoutSecrets(s.Name, text, c.flagValue(s).Set)
}

// warnUnusedKeys logs the keys that no setting reads. It never logs their values, which may be secrets.
func (o *Outcome) warnUnusedKeys(values map[string]node, prefix string) {
	for _, name := range slices.Sorted(maps.Keys(values)) {
		key, n := prefix+name, values[name]
		switch s, known := settings.Lookup(key); {
		case n.empty():
		case n.kind == mapNode: // a mistyped section, or one that wraps the settings
			o.warnUnusedKeys(n.fields, key+".")
		case !known:
			meant := nearestKey(key)
			o.noEffect(shownKey(key), didYouMean("unknown key in the configuration file", meant))
			o.noteMisplaced(key, meant, n)
		case s.NotInFile:
			o.noEffect(key, "it has no key in the configuration file")
		default:
			o.noEffect(key, "its key in the configuration file is "+s.Keys()[0])
			o.noteMisplaced(key, s.Keys()[0], n)
		}
	}
}

// shownKey cuts off a value that a missing space or colon has made part of the key.
func shownKey(key string) string {
	if i := strings.IndexAny(key, ":= "); i > 0 {
		return key[:i+1] + redact.Hidden
	}
	return key
}
