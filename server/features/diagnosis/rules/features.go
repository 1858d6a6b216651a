package rules

import (
	"maps"
	"slices"
	"strings"

	"sluice/internal/condition"
	"sluice/internal/text"
	"sluice/server/report"
)

func checksum(f *report.Features, setting string) uint32 {
	for _, s := range f.Shared {
		if s.Name == setting {
			return s.Checksum
		}
	}
	return 0
}

// NeedsAttention reports whether sluice status fails. Most settings differ on purpose during a rolling change, whose
// script checks the status after each restart.
func NeedsAttention(c *report.Cluster) bool {
	return slices.ContainsFunc(c.Findings, func(f condition.Condition) bool {
		if f.Kind == condition.SettingsDiffer {
			return status{c}.differ(SharesSetting, "archive-url", "max-learners")
		}
		return f.Kind != condition.Undelivered || f.Level == condition.Bad // a single client may just have died
	})
}

// differ reports whether the members that know one of these settings disagree on it.
func (c status) differ(settings ...string) bool {
	values := c.sharedValues()
	return slices.ContainsFunc(settings, func(setting string) bool { return len(values[setting]) > 1 })
}

// sharedValues returns the members' names by setting and checksum.
func (c status) sharedValues() map[string]map[uint32][]string {
	values := map[string]map[uint32][]string{}
	for _, m := range c.Members {
		for _, s := range featuresOf(m).Shared {
			if values[s.Name] == nil {
				values[s.Name] = map[uint32][]string{}
			}
			values[s.Name][s.Checksum] = append(values[s.Name][s.Checksum], m.Title())
		}
	}
	return values
}

// differences returns a finding for each shared setting on which the reporting members disagree.
func (c status) differences() (found []condition.Condition) {
	values := c.sharedValues()
	for _, setting := range slices.Sorted(maps.Keys(values)) {
		if len(values[setting]) < 2 {
			continue
		}
		var groups []string
		which := "one value"
		for _, sum := range slices.Backward(slices.Sorted(maps.Keys(values[setting]))) {
			if sum == 0 {
				which = "no value"
			}
			groups = append(groups, which+" on "+text.List(slices.Sorted(slices.Values(values[setting][sum]))))
			which = "another"
		}
		found = append(found,
			condition.SettingsDiffer.Warn("The members differ in %s: %s.", setting, strings.Join(groups, ", ")))
	}
	return found
}
