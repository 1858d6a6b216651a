package diagnosis

import (
	"slices"
	"time"

	"sluice/server/config"
	"sluice/server/features/diagnosis/rules"
	"sluice/server/report"
	"sluice/server/serving"
	"sluice/tracing/metrics"
)

// features returns the state of this member's configuration and optional features, including the quotas' prefixes.
func (d *diagnosis) features() *report.Features {
	f := &report.Features{
		Shared: d.SharedSettings(), PeerURLMismatch: d.PeerURLMismatch(), Credentials: d.credentialStates(),
		Refusing: serving.FactsOf(d.Member).Impairment(), Quotas: d.Quotas(), Protections: protections(d.Config),
		Stopping: d.Stopping(),
	}
	f.ExportFailing, f.LogDropping = d.telemetryLosses()
	f.Traces, _ = d.TraceLoss().Report()
	return f
}

func protections(c *config.Config) (on []string) {
	for name, enabled := range map[string]bool{
		"auto-join": c.InitialClusterState == "auto", "auto-repair": c.Bool("auto-repair"),
		"auto-defrag": c.Bool("auto-defrag"), "backups": c.Text("backup-dir") != "", "archive": c.Text("archive-url") != "",
	} {
		if enabled {
			on = append(on, name)
		}
	}
	slices.Sort(on)
	return on
}

// telemetryLosses reports whether spans or log lines were lost recently.
func (d *diagnosis) telemetryLosses() (exportFailing, logDropping bool) {
	rose := d.lossRises.Observe(time.Now(), map[string]float64{
		"exported": metrics.Value(d.Metrics.Trace.SpansExported), "unexported": metrics.Value(d.Metrics.Trace.ExportFailures),
		"unlogged": float64(d.LogDropped()),
	})
	return rose["unexported"].After(rose["exported"]), !rose["unlogged"].IsZero()
}

func (d *diagnosis) credentialStates() (list []report.Credential) {
	for _, s := range d.Credentials() {
		c := report.Credential{File: s.File, Subject: s.Subject, Failing: s.Failing, Partial: s.Partial, Until: s.Until}
		if !s.Until.IsZero() {
			c.Left, c.Lifetime = time.Until(s.Until).Round(time.Second).Seconds(), s.Until.Sub(s.From).Seconds()
		}
		list = append(list, c)
	}
	return list
}

func (d *diagnosis) ignoredSettings() (list []rules.IgnoredSetting) {
	for _, s := range d.Config.Ignored {
		list = append(list, rules.IgnoredSetting{Source: s.Source, Effect: s.Effect})
	}
	return list
}
