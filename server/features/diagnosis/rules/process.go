package rules

import (
	"time"

	"sluice/internal/condition"
	"sluice/internal/text"
	"sluice/server/report"
)

// The daemon applies the rules in this file to itself.

// Stalled reports why a member's disk does not respond, unless reason is empty.
func Stalled(reason string) []condition.Condition {
	return condition.If(reason != "", condition.Stalled.Bad("{member}: %s.", reason))
}

// LowVolume reports a volume that is down to its reserve, unless its description is empty.
func LowVolume(description string) []condition.Condition {
	return condition.If(description != "", condition.Volume.Warn("{member} is running out of disk space: %s. "+
		"Without room it falls behind, and if too few voters have room, the cluster rejects writes.", description))
}

// Telemetry reports lost spans and log lines.
func Telemetry(exportFailing, logDropping bool) []condition.Condition {
	return append(
		condition.If(exportFailing,
			condition.Telemetry.Warn("{member} cannot export its traces. Its log has the reason.")),
		condition.If(logDropping,
			condition.Telemetry.Warn("{member} drops log lines, because an output is blocked or full."))...)
}

// IgnoredSetting is a variable or file key that a member cannot use. Only the log has the reason, which may
// quote the value.
type IgnoredSetting struct {
	Source string `json:"source"` // the variable or key
	Effect string `json:"effect"` // what applies instead
}

// Ignored reports the settings that a member cannot use.
func Ignored(list []IgnoredSetting) (found []condition.Condition) {
	for _, s := range list {
		found = append(found,
			condition.Setting.Warn("{member} cannot use %s, so %s. Its log has the reason.", s.Source, s.Effect))
	}
	return found
}

// expiring reports whether c is in its last 14 days and the last fifth of its lifetime. The second condition keeps
// short-lived certificates quiet while they are renewed in time.
func expiring(c report.Credential) bool {
	return !c.Until.IsZero() && c.Left < min((14*24*time.Hour).Seconds(), c.Lifetime/5)
}

// Credentials reports the files that do not load or are about to expire.
func Credentials(list []report.Credential) (found []condition.Condition) {
	for _, c := range list {
		left := time.Duration(c.Left * float64(time.Second))
		what := c.File
		if c.Subject != "" {
			what = "The certificate " + c.Subject + " in " + c.File
		}
		switch {
		case expiring(c) && left <= 0:
			found = append(found, condition.Credential.Bad("%s of {member} expired %s ago.", what, text.Duration(-left)))
		case c.Partial && !expiring(c):
			found = append(found, condition.Credential.Warn(
				"{member} cannot load a part of %s, and uses the rest. Its log has the line.", c.File))
		case c.Failing && !c.Partial:
			found = append(found,
				condition.Credential.Warn("{member} cannot load %s, so a restart may fail. Its log has the reason.", c.File))
		case expiring(c):
			found = append(found, condition.Credential.Warn("%s of {member} expires in %s.", what, text.Duration(left)))
		}
	}
	return found
}
