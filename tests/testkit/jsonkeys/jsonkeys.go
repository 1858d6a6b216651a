// Package jsonkeys lists the keys of JSON documents and of the Go types that encode them.
//
// A key is a path, such as .members[].name. In the keys of a type, * stands for any key of a map.
package jsonkeys

import (
	"cmp"
	"encoding/json"
	"maps"
	"reflect"
	"regexp"
	"slices"
	"strings"
)

var memberID = regexp.MustCompile(`^[0-9a-f]{10,16}$`)

// OfText returns the sorted keys of the JSON values at the start of text. A member's ID becomes "ID".
func OfText(text string) []string {
	keys := map[string]bool{}
	for decoder := json.NewDecoder(strings.NewReader(text)); ; {
		var value json.RawMessage
		if decoder.Decode(&value) != nil {
			return slices.Sorted(maps.Keys(keys))
		}
		addKeys(keys, "", value)
	}
}

func addKeys(keys map[string]bool, path string, value json.RawMessage) {
	var object map[string]json.RawMessage
	var array []json.RawMessage
	if json.Unmarshal(value, &object) != nil && json.Unmarshal(value, &array) != nil {
		return
	}
	for name, field := range object {
		key := path + "." + memberID.ReplaceAllString(name, "ID")
		keys[key] = true
		addKeys(keys, key, field)
	}
	for _, element := range array {
		addKeys(keys, path+"[]", element)
	}
}

// OfType returns every key that a T can have, sorted. T must not be recursive.
func OfType[T any]() []string {
	return slices.Compact(slices.Sorted(slices.Values(typeKeys("", reflect.TypeFor[T]()))))
}

func typeKeys(path string, t reflect.Type) (keys []string) {
	switch t.Kind() {
	case reflect.Pointer:
		return typeKeys(path, t.Elem())
	case reflect.Slice, reflect.Array:
		return typeKeys(path+"[]", t.Elem())
	case reflect.Map:
		return append(typeKeys(path+".*", t.Elem()), path+".*")
	case reflect.Struct:
		for field := range t.Fields() {
			keys = append(keys, fieldKeys(path, field)...)
		}
	}
	return keys
}

func fieldKeys(path string, field reflect.StructField) []string {
	tag := field.Tag.Get("json")
	name, _, _ := strings.Cut(tag, ",")
	switch {
	case field.Anonymous && name == "":
		return typeKeys(path, field.Type)
	case tag == "-" || !field.IsExported():
		return nil
	}
	key := path + "." + cmp.Or(name, field.Name)
	return append(typeKeys(key, field.Type), key)
}

// Outside returns the keys that none of known matches.
func Outside(keys, known []string) []string {
	pattern := strings.ReplaceAll(regexp.QuoteMeta(strings.Join(known, "\n")), `\*`, `[^.]+`)
	matches := regexp.MustCompile("^(" + strings.ReplaceAll(pattern, "\n", "|") + ")$").MatchString
	return slices.DeleteFunc(slices.Clone(keys), matches)
}
