package daemon

import (
	"sluice/internal/condition"
	"sluice/server/internal/findings"
)

// reportConditions connects the daemon's own checks to the member's conditions.
func (d *Daemon) reportConditions() {
	set := &d.conditions
	set.Probe("ignored", func() []condition.Condition { return findings.Ignored(d.ignoredSettings()) })
	set.Probe("disk", func() []condition.Condition { return findings.Stalled(errorText(d.member.Stalled())) })
	set.Probe("volume", func() []condition.Condition { return findings.LowVolume(errorText(d.member.LowSpace())) })
	set.Probe("peer-url", func() []condition.Condition { return findings.PeerURL(d.peerURLMismatch()) })
	set.Probe("credentials", func() []condition.Condition { return findings.Credentials(d.credentialStates()) })
	set.Probe("telemetry", func() []condition.Condition { return findings.Telemetry(d.telemetryLosses()) })
}

func errorText(err error) string {
	if err == nil {
		return ""
	}
	return err.Error()
}
