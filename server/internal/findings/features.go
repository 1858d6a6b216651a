package findings

import (
	"maps"
	"slices"
	"strings"

	"sluice/internal/condition"
)

// Features is what a member reports about its configuration and its optional features.
type Features struct {
	Quotas      []PrefixQuota   `json:"quotas,omitempty"`
	Shared      []SharedSetting `json:"shared,omitempty"`
	Credentials []Credential    `json:"credentials,omitempty"`
	// PeerURLMismatch describes stored peer URLs at which the member does not listen.
	PeerURLMismatch string `json:"peer_url_mismatch,omitempty"`
	ExportFailing   bool   `json:"export_failing,omitempty"` // the latest export of spans has failed, recently
	LogDropping     bool   `json:"log_dropping,omitempty"`   // log lines were dropped recently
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

const differIn = "The members differ in "

// NeedsAttention reports whether a finding makes sluice status fail. An unencrypted archive is a choice, and most
// settings differ on purpose during a rolling change, whose script checks the status after each restart.
func NeedsAttention(f Finding) bool {
	if f.Kind == condition.SettingsDiffer {
		setting, _, _ := strings.Cut(strings.TrimPrefix(f.Text, differIn), ":")
		return slices.Contains([]string{SharesSetting, "archive-url", "max-learners"}, setting)
	}
	return f.Kind != condition.ArchivedTokens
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
			groups = append(groups, which+" on "+list(slices.Sorted(slices.Values(values[setting][sum]))))
			which = "another"
		}
		found = append(found,
			condition.SettingsDiffer.Warn(differIn+"%s: %s.", setting, strings.Join(groups, ", ")))
	}
	return found
}
