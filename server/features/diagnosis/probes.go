package diagnosis

import (
	"sluice/internal/condition"
	"sluice/server/features/diagnosis/rules"
)

// probe connects the rules that a member applies to itself.
func (d *diagnosis) probe() {
	set := d.Conditions
	set.Probe("ignored", func() []condition.Condition { return rules.Ignored(d.ignoredSettings()) })
	set.Probe("disk", func() []condition.Condition { return rules.Stalled(errorText(d.Member.Stalled())) })
	set.Probe("volume", func() []condition.Condition { return rules.LowVolume(errorText(d.Member.LowSpace())) })
	set.Probe("credentials", func() []condition.Condition { return rules.Credentials(d.credentialStates()) })
	set.Probe("clock", d.checkClock)
	set.Probe("telemetry", d.checkTelemetry)
}

func (d *diagnosis) checkTelemetry() []condition.Condition {
	exportFailing, logDropping := d.telemetryLosses()
	report, lost := d.TraceLoss().Report()
	return append(rules.Telemetry(exportFailing, logDropping),
		condition.If(lost && !exportFailing, condition.Telemetry.Warn("{member} %s", report))...)
}

func errorText(err error) string {
	if err == nil {
		return ""
	}
	return err.Error()
}

// checkClock compares this member's clock with those of its connected peers, as of their last probes.
func (d *diagnosis) checkClock() []condition.Condition {
	var peers []rules.PeerClock
	members := d.Member.Tables().Members.List()
	for _, link := range d.Transport.Status() {
		for _, m := range members {
			if m.ID == link.ID && m.Name != "" && !link.Active.IsZero() && link.RoundTrip > 0 {
				peers = append(peers, rules.PeerClock{Name: m.Name, Ahead: link.ClockDrift, RoundTrip: link.RoundTrip})
			}
		}
	}
	return rules.Clock(peers)
}
