package findings

import (
	"maps"
	"slices"
	"strings"

	"sluice/internal/condition"
	"sluice/internal/text"
)

// Features is what a member reports about its configuration and its optional features.
type Features struct {
	Quotas      []PrefixQuota   `json:"quotas,omitempty"`
	Shared      []SharedSetting `json:"shared,omitempty"`
	Credentials []Credential    `json:"credentials,omitempty"`
	// Traces continues the member's name with the share of its traces that it has exported recently.
	Traces string `json:"traces,omitempty"`
	// PeerURLMismatch describes stored peer URLs at which the member does not listen.
	PeerURLMismatch string `json:"peer_url_mismatch,omitempty"`
	ExportFailing   bool   `json:"export_failing,omitempty"` // the latest export of spans has failed, recently
	LogDropping     bool   `json:"log_dropping,omitempty"`   // log lines were dropped recently
	Refusing        string `json:"refusing,omitempty"`       // why the member refuses calls, such as "out of space"
}

// SharedSetting is a setting that must be the same on all members.
type SharedSetting struct {
	Name     string `json:"name"`
	Checksum uint32 `json:"checksum"` // 0 for an empty value
}

func (f Features) checksum(setting string) uint32 {
	for _, s := range f.Shared {
		if s.Name == setting {
			return s.Checksum
		}
	}
	return 0
}

// NeedsAttention reports whether sluice status fails, given the features of the live members. Most settings differ on
// purpose during a rolling change, whose script checks the status after each restart.
func NeedsAttention(found []Finding, members []Features) bool {
	return slices.ContainsFunc(found, func(f Finding) bool {
		if f.Kind == condition.SettingsDiffer {
			return differ(members, SharesSetting, "archive-url", "max-learners")
		}
		if f.Kind == condition.Undelivered {
			return f.Level == condition.Bad // a single client may just have died
		}
		return f.Kind != "archived-tokens" // which members of 0.10.0 report during a rolling upgrade
	})
}

// differ reports whether the members that know one of these settings disagree on it.
func differ(members []Features, settings ...string) bool {
	seen := map[string]uint32{}
	for _, m := range members {
		for _, s := range m.Shared {
			if sum, ok := seen[s.Name]; ok && sum != s.Checksum && slices.Contains(settings, s.Name) {
				return true
			}
			seen[s.Name] = s.Checksum
		}
	}
	return false
}

// differences returns a finding for each shared setting on which the reporting members disagree.
func (c Cluster) differences() (found []condition.Condition) {
	values := map[string]map[uint32][]string{} // member names by setting and checksum
	for _, m := range c.Members {
		if m.Figures == nil {
			continue
		}
		for _, s := range m.Figures.Features.Shared {
			if values[s.Name] == nil {
				values[s.Name] = map[uint32][]string{}
			}
			values[s.Name][s.Checksum] = append(values[s.Name][s.Checksum], m.name())
		}
	}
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
