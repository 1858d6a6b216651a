package findings

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"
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

// Credential is the state of a certificate, CA, revocation list or key file.
type Credential struct {
	File    string    `json:"file"`
	Failing bool      `json:"failing,omitempty"` // the file's content is not in force
	Until   time.Time `json:"until,omitzero"`
	// Left and Lifetime are in seconds, by the member's clock. Both are 0 if the credential does not expire.
	Left     float64 `json:"left_s,omitempty"`
	Lifetime float64 `json:"lifetime_s,omitempty"`
}

// expiring reports whether c is in its last 14 days and the last fifth of its lifetime. The second condition keeps
// short-lived certificates quiet while they are renewed in time.
func (c Credential) expiring() bool {
	return !c.Until.IsZero() && c.Left < min((14*24*time.Hour).Seconds(), c.Lifetime/5)
}

// features returns the findings about the Features of a member with figures.
func (m Member) features() (found []Finding) {
	say := func(level Level, kind Kind, runbook, format string, args ...any) {
		found = append(found, Finding{Level: level, Kind: kind, Runbook: runbook, Text: fmt.Sprintf(format, args...)})
	}
	f := m.Figures.Features
	if f.PeerURLMismatch != "" {
		say(Bad, PeerURL, runbookPeerURL, "%s does not listen at its peer URL: %s. "+
			"Restart no other member until this is corrected.", m.name(), f.PeerURLMismatch)
	}
	for _, c := range f.Credentials {
		left := time.Duration(c.Left * float64(time.Second))
		switch {
		case c.expiring() && left <= 0:
			say(Bad, BadCredential, runbookCredential, "%s of %s expired %s ago.", c.File, m.name(), Duration(-left))
		case c.Failing:
			say(Warn, BadCredential, runbookCredential,
				"%s cannot load %s, so a restart may fail. Its log has the reason.", m.name(), c.File)
		case c.expiring():
			say(Warn, BadCredential, runbookCredential, "%s of %s expires in %s.", c.File, m.name(), Duration(left))
		}
	}
	if f.ExportFailing {
		say(Warn, Telemetry, runbookTelemetry, "%s cannot export its traces. Its log has the reason.", m.name())
	}
	if f.LogDropping {
		say(Warn, Telemetry, runbookTelemetry, "%s drops log lines, because an output is blocked or full.", m.name())
	}
	return found
}

// differences returns a finding for each shared setting on which the reporting members disagree.
func (c Cluster) differences() (found []Finding) {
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
		found = append(found, Finding{
			Level: Warn, Kind: Differing, Runbook: runbookDiffering,
			Text: fmt.Sprintf("The members differ in %s: %s.", setting, strings.Join(groups, ", ")),
		})
	}
	return found
}
