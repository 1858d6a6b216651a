package config

import (
	"errors"
	"fmt"
	"maps"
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

// UnmarshalText receives the quoted strings "null" and "~", for which the library skips UnmarshalYAML.
func (n *node) UnmarshalText(text []byte) error {
	n.kind, n.text = scalarNode, string(text)
	return nil
}

func (n node) empty() bool { return n.text == "" && len(n.items) == 0 && len(n.fields) == 0 }

// parseFile returns the values of a YAML or JSON file by dotted path, without nulls. As in etcd, the case of keys
// does not matter.
func parseFile(text []byte) (map[string]node, error) {
	var root node
	if err := yaml.Unmarshal(text, &root); err != nil {
		return nil, fmt.Errorf("error converting YAML to JSON: %w", err) // etcd's text
	}
	if root.kind != mapNode && root.kind != nullNode {
		return nil, errors.New("invalid configuration file: want lines of the form key: value")
	}
	values := map[string]node{}
	return values, flatten(root, "", values)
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
