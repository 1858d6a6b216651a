package settings

import (
	"errors"
	"fmt"
	"math"
	"regexp"
	"strconv"
	"strings"
	"time"
)

// Unit is the type of a setting: what its value means and how it is spelled.
type Unit string

// The units.
const (
	Messages   Unit = "messages"
	Entries    Unit = "entries"
	Bytes      Unit = "bytes" // 65536, 64KiB, 1.5MiB, 2GiB
	Duration   Unit = "duration"
	PerSecond  Unit = "per second"
	PerMillion Unit = "per million"
	Text       Unit = "text"

	Count        Unit = "number"
	Milliseconds Unit = "milliseconds" // a duration in which a bare number counts milliseconds
	Seconds      Unit = "seconds"      // a duration in which a bare number counts seconds
	Bool         Unit = "boolean"
	Enum         Unit = "choice" // a text whose flag rejects anything but Spec.Choices as a usage error
)

// The types of comma-separated lists.
const (
	TextList   Unit = "list"
	TextSet    Unit = "set" // sorted, without duplicates
	URLList    Unit = "URLs"
	OriginList Unit = "origins"
	HeaderList Unit = "headers"
	GateList   Unit = "gates"
	ChangeList Unit = "settings"
)

// Numeric reports whether Parse and Format apply to values of this type.
func (u Unit) Numeric() bool {
	switch u {
	case Messages, Entries, Bytes, Duration, PerSecond, PerMillion, Count, Milliseconds, Seconds:
		return true
	}
	return false
}

// Scale is what a bare 1 stands for: a number of nanoseconds for Milliseconds and Seconds, otherwise 1.
func (u Unit) Scale() int64 {
	switch u {
	case Milliseconds:
		return int64(time.Millisecond)
	case Seconds:
		return int64(time.Second)
	}
	return 1
}

// parseInt reads a decimal number, or another spelling that flags accept, such as 0x400 or 10_000.
func parseInt(s string) (int64, error) {
	if n, err := strconv.ParseInt(s, 10, 64); err == nil {
		return n, nil
	}
	return strconv.ParseInt(s, 0, 64)
}

// parseScaled reads a value of Milliseconds or Seconds.
func (u Unit) parseScaled(s string) (int64, error) {
	if n, err := parseInt(s); err == nil && n >= 0 && n <= math.MaxInt64/u.Scale() {
		return n * u.Scale(), nil
	}
	if d, err := parseDuration(s); err == nil && d >= 0 && int64(d)%u.Scale() == 0 {
		return int64(d), nil
	}
	return 0, fmt.Errorf("want a whole number of %s such as 500 or 2s", u)
}

var errForm = errors.New("want a whole number")

var byteSuffixes = []struct {
	suffix string
	factor float64
}{{"KiB", 1 << 10}, {"MiB", 1 << 20}, {"GiB", 1 << 30}}

// parseDuration is time.ParseDuration with days of 24 hours, as in 7d or 1d12h.
func parseDuration(s string) (time.Duration, error) {
	days, rest, ok := strings.Cut(s, "d")
	if !ok {
		return time.ParseDuration(s)
	}
	n, err := strconv.ParseUint(days, 10, 16)
	if err != nil {
		return 0, err
	}
	return time.ParseDuration(strconv.FormatUint(24*n, 10) + "h" + rest)
}

// Parse reads a number as people write it in this unit.
func (u Unit) Parse(s string) (int64, error) {
	s = strings.TrimSpace(s)
	switch u {
	case Milliseconds, Seconds:
		return u.parseScaled(s)
	case Duration:
		d, err := parseDuration(s)
		if err != nil {
			return 0, errors.New("want a duration such as 100ms or 1m30s")
		}
		return int64(d), nil
	case Bytes:
		for _, x := range byteSuffixes {
			number, ok := strings.CutSuffix(s, x.suffix)
			if !ok {
				number, ok = strings.CutSuffix(s, strings.TrimSuffix(x.suffix, "B")) // as Kubernetes writes it
			}
			if !ok {
				continue
			}
			f, err := strconv.ParseFloat(strings.TrimSpace(number), 64)
			if err != nil || !(math.Abs(f*x.factor) < 1<<62) {
				return 0, errBytes
			}
			return int64(f * x.factor), nil
		}
		n, err := parseInt(s)
		if m := ambiguousSize.FindStringSubmatch(s); m != nil {
			return 0, fmt.Errorf("%w; %s%s can be decimal or binary, so write %s%siB",
				errBytes, m[2], m[3], m[1], strings.ToUpper(m[2]))
		}
		if err != nil {
			return 0, errBytes
		}
		return n, nil
	}
	n, err := parseInt(s)
	if err != nil {
		return 0, errForm
	}
	return n, nil
}

var ambiguousSize = regexp.MustCompile(`(?i)^([\d.]+) *([KMG])(B?)$`)

var errBytes = errors.New("want a number of bytes such as 65536, 64KiB or 1.5MiB")

// Format writes n so that Parse reads the same.
func (u Unit) Format(n int64) string {
	switch u {
	case Duration, Milliseconds, Seconds:
		return time.Duration(n).String()
	case Bytes:
		for i := len(byteSuffixes) - 1; i >= 0; i-- {
			if x := byteSuffixes[i]; n != 0 && n%int64(x.factor) == 0 {
				return strconv.FormatInt(n/int64(x.factor), 10) + x.suffix
			}
		}
	}
	return strconv.FormatInt(n, 10)
}

// Setting is one thing that can be changed. Make it with Bind or BindText, or outside the table with
// Number or String.
type Setting struct {
	name, help string
	unit       Unit
	min, max   int64 // inclusive; of numbers
	get        func() string
	effective  func() int64              // nil unless the member adapts the value
	note       func() string             // nil without a Value.Note
	harm       func(value string) string // see Guarded
	// prepare checks a value and returns how to put it in force, which may wait for a stage to take it.
	prepare func(s string) (apply func(), err error)
}

// Adaptive returns a numeric setting that also reports the value to which the member has adapted it.
func (s Setting) Adaptive(effective func() int64) Setting {
	s.effective = effective
	return s
}

// Noted returns a setting that also reports a Value.Note.
func (s Setting) Noted(note func() string) Setting {
	s.note = note
	return s
}

// Guarded returns a setting whose changes can raise an alarm or delete data. harm gets a valid value, and says what it
// would do, or returns "". Such a change must be confirmed, and no change of the setting can be temporary.
func (s Setting) Guarded(harm func(value string) string) Setting {
	s.harm = harm
	return s
}

// Number describes a setting that is a number from least to most.
func Number(
	name string, unit Unit, least, most int64, help string, get func() int64, set func(int64),
) Setting {
	return Setting{
		name: name, unit: unit, min: least, max: most, help: help,
		get: func() string { return unit.Format(get()) },
		prepare: func(s string) (func(), error) {
			n, err := unit.Parse(s)
			if err != nil {
				return nil, err
			}
			if n < least || n > most {
				return nil, fmt.Errorf("want %s to %s", unit.Format(least), unit.Format(most))
			}
			return func() { set(n) }, nil
		},
	}
}

// String describes a setting that is a text with rules of its own: prepare checks it and returns how to put it in
// force.
func String(name, help string, get func() string, prepare func(string) (apply func(), err error)) Setting {
	return Setting{name: name, unit: Text, help: help, get: get, prepare: prepare}
}
