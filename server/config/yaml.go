package config

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v2"

	"sluice/runtime/settings"
)

type nodeKind int

const (
	nullNode nodeKind = iota
	scalarNode
	listNode
	mapNode
)

// node is a YAML value. A scalar keeps its spelling, because a name such as 1.10, 007 or no must not be read as a
// number or a boolean.
type node struct {
	kind     nodeKind
	text     string // of a scalar, as written
	resolved string // of a number or boolean, in decimal or as true or false; empty for a string
	items    []node
	fields   map[string]node
}

// UnmarshalYAML implements yaml.Unmarshaler.
func (n *node) UnmarshalYAML(decode func(any) error) error {
	var value any
	if err := decode(&value); err != nil {
		return err
	}
	switch v := value.(type) {
	case nil:
		return nil
	case []any:
		n.kind = listNode
		return decode(&n.items)
	case map[any]any:
		n.kind = mapNode
		return decode(&n.fields)
	case float64: // Helm writes large integers as 8.589934592e+09
		n.resolved = strconv.FormatFloat(v, 'f', -1, 64)
	case bool, int, int64, uint64:
		n.resolved = fmt.Sprint(v)
	}
	n.kind = scalarNode
	return decode(&n.text)
}

// depthMax bounds the nesting of lists and maps, because each level of nodes decodes everything below it again.
// Settings need three levels.
const depthMax = 16

var errTooDeep = fmt.Errorf("lists and maps are nested more than %d levels deep", depthMax)

// document is the root node of a YAML document.
type document struct{ node }

// UnmarshalYAML implements yaml.Unmarshaler.
func (d *document) UnmarshalYAML(decode func(any) error) error {
	var value any
	if err := decode(&value); err != nil {
		return err
	}
	if depth(value) > depthMax {
		return errTooDeep
	}
	return decode(&d.node)
}

func depth(value any) (levels int) {
	var children []any
	switch v := value.(type) {
	case []any:
		children = v
	case map[any]any:
		children = slices.Collect(maps.Values(v))
	default:
		return 0
	}
	for _, child := range children {
		levels = max(levels, depth(child))
	}
	return levels + 1
}

func (n node) empty() bool { return n.text == "" && len(n.items) == 0 && len(n.fields) == 0 }

// parseFile returns the values of a YAML or JSON file by dotted path, without nulls. As in etcd, the case of keys
// does not matter.
func (o *Outcome) parseFile(text []byte) (map[string]node, error) {
	var root document
	decoder := yaml.NewDecoder(bytes.NewReader(text))
	if err := decoder.Decode(&root); errors.Is(err, errTooDeep) {
		return nil, fmt.Errorf("invalid configuration file: %w", err)
	} else if err != nil && !errors.Is(err, io.EOF) {
		return nil, fmt.Errorf("error converting YAML to JSON: %s%s", yamlProblem(err), syntaxHint(text))
	} else if err == nil && hasMoreContent(decoder) {
		o.noEffect(configFileFlag, "everything after the first YAML document in the file is ignored")
	}
	if root.kind != mapNode && root.kind != nullNode {
		return nil, errors.New("invalid configuration file: want lines of the form key: value")
	}
	if root.empty() {
		o.suspicious(configFileFlag, "the file is empty, so every setting has its default")
	}
	var ordered yaml.MapSlice
	if yaml.Unmarshal(text, &ordered) == nil {
		o.warnRepeatedKeys(ordered, "")
	}
	values := map[string]node{}
	return values, flatten(root.node, "", values)
}

func hasMoreContent(decoder *yaml.Decoder) bool {
	for {
		var next document
		if err := decoder.Decode(&next); err != nil || !next.empty() {
			return !errors.Is(err, io.EOF)
		}
	}
}

var quotedValue = regexp.MustCompile("(?s)`.*`")

// yamlProblem returns the text of a YAML error without the values that it quotes. An unquoted password is a common
// cause of these errors.
func yamlProblem(err error) string {
	switch text := err.Error(); {
	case strings.Contains(text, "anchor '"):
		return "yaml: invalid alias; quote a value that starts with * or &"
	case strings.Contains(text, "invalid map key"):
		return "yaml: invalid map key; quote a value that starts with { or ["
	default:
		return quotedValue.ReplaceAllString(text, "a value")
	}
}

// syntaxHint names a hard-to-see cause of a syntax error. The parser's own message is often about a later line.
func syntaxHint(text []byte) string {
	for i, line := range strings.Split(string(text), "\n") {
		switch trimmed := strings.TrimLeft(line, " "); {
		case strings.Contains(line, "\u00a0"):
			return fmt.Sprintf(" (line %d has a no-break space)", i+1)
		case strings.HasPrefix(trimmed, "\t"):
			return fmt.Sprintf(" (line %d is indented with a tab)", i+1)
		case strings.HasPrefix(trimmed, "//"):
			return fmt.Sprintf(" (line %d starts with //; comments start with #)", i+1)
		case strings.HasPrefix(trimmed, "```"):
			return fmt.Sprintf(" (line %d is a Markdown fence)", i+1)
		}
	}
	return ""
}

// warnRepeatedKeys logs the keys that a section has more than once. Repeated sections are not merged.
func (o *Outcome) warnRepeatedKeys(section yaml.MapSlice, prefix string) {
	seen := map[string]bool{}
	for _, item := range section {
		key := prefix + strings.ToLower(fmt.Sprint(item.Key))
		if seen[key] {
			o.overridden(shownKey(key), "the configuration file has this key more than once")
		}
		seen[key] = true
		if inner, ok := item.Value.(yaml.MapSlice); ok && isSection(key) {
			o.warnRepeatedKeys(inner, key+".")
		}
	}
}

func flatten(section node, prefix string, values map[string]node) error {
	for _, key := range slices.Sorted(maps.Keys(section.fields)) {
		n, path := section.fields[key], prefix+strings.ToLower(key)
		switch {
		case n.kind == nullNode:
		case strings.Contains(key, "."): // a dot in a key does not nest, so this is an unknown key
			values[prefix+strconv.Quote(key)] = n
		case !isSection(path):
			values[path] = n
		case n.kind != mapNode && !n.empty():
			return fmt.Errorf("invalid value for %s in the configuration file: want nested keys", path)
		default:
			if err := flatten(n, path+".", values); err != nil {
				return err
			}
		}
	}
	return nil
}

// isSection reports whether settings are nested under path.
func isSection(path string) bool {
	for s := range settings.All() {
		if slices.ContainsFunc(s.FileKeys, func(key string) bool { return strings.HasPrefix(key, path+".") }) {
			return true
		}
	}
	return false
}
