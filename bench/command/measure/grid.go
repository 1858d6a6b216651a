package measure

import (
	"cmp"
	"errors"
	"math"
	"slices"
	"strings"

	"sluice/bench/stats"
	"sluice/runtime/settings"
	"sluice/server/config"
)

// Axis is one setting that a sweep varies.
type Axis struct {
	Flag   string // without dashes
	Values []string
}

// Point is one combination of values, and its runs. The n-th runs of all points belong to the same round.
type Point struct {
	Values []string // one for each axis
	Runs   []Run
	Error  string `json:",omitempty"` // why runs are missing
}

func parseAxis(text string) (Axis, error) {
	name, values, ok := strings.Cut(text, "=")
	axis := Axis{strings.TrimLeft(name, "-"), strings.Split(values, ",")}
	if !ok || axis.Flag == "" || slices.Contains(axis.Values, "") {
		return axis, errors.New("expected NAME=VALUE,VALUE")
	}
	for _, value := range axis.Values {
		if err := config.CheckFlag(axis.Flag, value); err != nil {
			return axis, err
		}
	}
	return axis, nil
}

// grid returns all combinations of the axes' values. The last axis varies fastest.
func grid(axes []Axis) []Point {
	all := []Point{{}}
	for _, axis := range axes {
		var next []Point
		for _, p := range all {
			for _, v := range axis.Values {
				next = append(next, Point{Values: append(slices.Clone(p.Values), v)})
			}
		}
		all = next
	}
	return all
}

// changes returns the settings of a point. A value of the axis "tune" is itself NAME=VALUE.
func changes(axes []Axis, p Point) (all []settings.Change) {
	for i, value := range p.Values {
		c := settings.Change{Name: axes[i].Flag, Value: value}
		if c.Name == "tune" {
			c.Name, c.Value, _ = strings.Cut(value, "=")
		}
		all = append(all, c)
	}
	return all
}

// defaultValue returns a setting's default as a user would write it.
func defaultValue(name string) string {
	spec, _ := settings.Lookup(name)
	switch {
	case spec.Type.Numeric():
		return spec.Type.Format(spec.DefaultNumber())
	case spec.Type == settings.Bool:
		return cmp.Or(spec.Default, "false")
	}
	return spec.Default
}

// canonical returns the one spelling of a value: 1MiB for 1048576, and the default for a 0 that selects it.
func canonical(name, value string) string {
	spec, _ := settings.Lookup(name)
	if !spec.Type.Numeric() {
		return value
	}
	n, err := spec.Type.Parse(value)
	switch {
	case err != nil:
		return value
	case n == 0 && spec.ZeroIsDefault:
		return defaultValue(name)
	}
	return spec.Type.Format(n)
}

// matches reports whether every change sets the value that valueOf returns.
func matches(all []settings.Change, valueOf func(name string) string) bool {
	return !slices.ContainsFunc(all, func(c settings.Change) bool {
		return canonical(c.Name, c.Value) != canonical(c.Name, valueOf(c.Name))
	})
}

// flagValue returns the value that a member started with these flags has for a setting.
func flagValue(flags []string, name string) string {
	value := defaultValue(name)
	for i, f := range flags {
		flag, given, inline := strings.Cut(strings.TrimLeft(f, "-"), "=")
		if !inline {
			given = "true"
			if i+1 < len(flags) && !strings.HasPrefix(flags[i+1], "-") {
				given = flags[i+1]
			}
		}
		if flag == name {
			value = given
		}
		for pair := range strings.SplitSeq(given, ",") {
			if tuned, ok := strings.CutPrefix(pair, name+"="); ok && flag == "tune" {
				value = tuned
			}
		}
	}
	return value
}

// median returns the median, minimum and maximum of a measure over the point's runs, or NaN without runs.
func (p Point) median(of func(Run) float64) (mid, low, high float64) {
	v := stats.Column(p.Runs, of)
	if len(v) == 0 {
		none := math.NaN()
		return none, none, none
	}
	return stats.Median(v), slices.Min(v), slices.Max(v)
}
