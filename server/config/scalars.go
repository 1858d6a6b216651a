package config

import (
	"errors"
	"fmt"
	"math"
	"reflect"
	"strconv"
	"time"

	"sluice/runtime/settings"
)

// These are the texts of the standard flag package, which etcd uses.
var (
	errParse = errors.New("parse error")
	errRange = errors.New("value out of range")
)

// numberValue parses into a field of any integer type. It accepts the spellings of the flag package and those of
// the setting's unit.
type numberValue struct {
	field reflect.Value
	unit  settings.Unit
}

func (v numberValue) String() string { return fmt.Sprint(v.field) }

func (v numberValue) Set(text string) error {
	if v.field.Kind() == reflect.Uint32 { // etcd reports strconv's own error for these
		if _, err := strconv.ParseUint(text, 0, 32); err != nil {
			return err
		}
	}
	if n, err := strconv.ParseUint(text, 0, 64); err == nil && v.field.CanUint() && !v.field.OverflowUint(n) {
		v.field.SetUint(n) // may exceed the range of int64
		return nil
	}
	if n, err := strconv.ParseUint(text, 0, 64); err == nil && v.unit == settings.Seconds {
		n = min(n, math.MaxInt64/uint64(time.Second)) // a huge number means forever
		v.field.SetInt(int64(n) * int64(time.Second))
		return nil
	}
	n, err := v.parse(text)
	switch {
	case err != nil:
		return err
	case n < 0 && v.field.CanUint():
		return errParse
	case v.field.CanUint() && !v.field.OverflowUint(uint64(n)):
		v.field.SetUint(uint64(n))
	case v.field.CanInt() && !v.field.OverflowInt(n):
		v.field.SetInt(n)
	default:
		return errRange
	}
	return nil
}

func (v numberValue) parse(text string) (int64, error) {
	if v.unit != settings.Duration {
		n, err := strconv.ParseInt(text, 0, 64)
		if errors.Is(err, strconv.ErrRange) || n > math.MaxInt64/v.unit.Scale() {
			return 0, errRange
		}
		if err == nil {
			text = strconv.FormatInt(n, 10) // in a flag, a leading 0 means octal
		}
	}
	n, err := v.unit.Parse(text)
	if err != nil {
		return 0, errParse
	}
	return n, nil
}

type boolValue struct{ on *bool }

func (v boolValue) String() string { return strconv.FormatBool(*v.on) }
func (boolValue) IsBoolFlag() bool { return true }

func (v boolValue) Set(text string) error {
	on, err := strconv.ParseBool(text)
	if err != nil {
		return errParse
	}
	*v.on = on
	return nil
}

type textValue struct{ text *string }

func (v textValue) String() string { return *v.text }

func (v textValue) Set(text string) error {
	*v.text = text
	return nil
}

// explain replaces etcd's bare "parse error" with a description of the valid values.
func explain(s settings.Spec, text string, err error) error {
	if err != nil && s.Type == settings.Enum && isOwn(s.Name) {
		return errors.New(mustBe(s))
	}
	if !errors.Is(err, errParse) {
		return err
	}
	if s.Type == settings.Bool {
		return errors.New("want true or false")
	}
	if _, err := s.Type.Parse(text); err != nil {
		return err
	}
	return errors.New("value must not be negative")
}
