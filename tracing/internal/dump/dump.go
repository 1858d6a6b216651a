// Package dump converts structs to JSON and back, including their unexported fields. It serves the recorded trials, and
// is not part of the shipped program.
//
// Zero fields are left out, so a recording stays readable after a field is added. Interfaces must be nil, and the keys
// of maps unsigned integers.
package dump

import (
	"encoding/json"
	"fmt"
	"reflect"
	"strconv"
)

// Of returns the JSON form of a value.
func Of[T any](v *T) json.RawMessage { return encode(reflect.ValueOf(v)) }

func encode(v reflect.Value) json.RawMessage {
	members := map[string]json.RawMessage{}
	switch v.Kind() {
	case reflect.Pointer:
		return encode(v.Elem())
	case reflect.Struct:
		for field, value := range v.Fields() {
			if !value.IsZero() {
				members[field.Name] = encode(value)
			}
		}
		return marshal(members)
	case reflect.Map:
		for key, value := range v.Seq2() {
			members[strconv.FormatUint(key.Uint(), 10)] = encode(value)
		}
		return marshal(members)
	case reflect.Slice, reflect.Array:
		var list []json.RawMessage
		for i := range v.Len() {
			list = append(list, encode(v.Index(i)))
		}
		return marshal(list)
	case reflect.String:
		return marshal(v.String())
	case reflect.Int64:
		return marshal(v.Int()) // a duration would print with its unit
	default:
		return fmt.Append(nil, v)
	}
}

func marshal[T any](v T) json.RawMessage {
	data, err := json.Marshal(v)
	if err != nil {
		panic(fmt.Sprintf("dump: %v", err))
	}
	return data
}

// Load reads the result of Of.
func Load[T any](data json.RawMessage, into *T) error {
	return decode(data, reflect.ValueOf(into).Elem())
}

func decode(data json.RawMessage, v reflect.Value) error {
	v = reflect.NewAt(v.Type(), v.Addr().UnsafePointer()).Elem() // an unexported field cannot be set otherwise
	switch v.Kind() {
	case reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
		return decode(data, v.Elem())
	case reflect.Struct:
		return decodeStruct(data, v)
	case reflect.Map:
		return decodeMap(data, v)
	case reflect.Slice, reflect.Array:
		return decodeList(data, v)
	default:
		return json.Unmarshal(data, v.Addr().Interface())
	}
}

func decodeStruct(data json.RawMessage, v reflect.Value) error {
	var members map[string]json.RawMessage
	if err := json.Unmarshal(data, &members); err != nil {
		return err
	}
	for name, member := range members {
		field := v.FieldByName(name)
		if !field.IsValid() {
			return fmt.Errorf("%v has no field %s", v.Type(), name)
		}
		if err := decode(member, field); err != nil {
			return err
		}
	}
	return nil
}

func decodeMap(data json.RawMessage, v reflect.Value) error {
	var members map[uint64]json.RawMessage
	if err := json.Unmarshal(data, &members); err != nil {
		return err
	}
	v.Set(reflect.MakeMap(v.Type()))
	for key, member := range members {
		value := reflect.New(v.Type().Elem()).Elem()
		if err := decode(member, value); err != nil {
			return err
		}
		v.SetMapIndex(reflect.ValueOf(key).Convert(v.Type().Key()), value)
	}
	return nil
}

func decodeList(data json.RawMessage, v reflect.Value) error {
	var list []json.RawMessage
	if err := json.Unmarshal(data, &list); err != nil {
		return err
	}
	if v.Kind() == reflect.Slice {
		v.Set(reflect.MakeSlice(v.Type(), len(list), len(list)))
	}
	for i, element := range list {
		if err := decode(element, v.Index(i)); err != nil {
			return err
		}
	}
	return nil
}
