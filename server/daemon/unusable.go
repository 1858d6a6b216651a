package daemon

import (
	"github.com/prometheus/client_golang/prometheus"
	"go.uber.org/zap"

	"sluice/server/admin/adminsocket"
	"sluice/server/config"
	"sluice/server/daemon/joining"
	"sluice/tracing/metrics"
)

// ignoreUnusable ignores the variables and file keys of Sluice's own settings that fail only when their feature is set
// up. Any other error recurs at that point, and is reported there.
func ignoreUnusable(c *config.Config, features []Feature) {
	_ = c.Tolerate(func(c *config.Config) error { return archiveOptions(c).Check() })
	_ = c.Tolerate(checkExporter)
	for _, f := range features {
		if f.Check != nil {
			_ = c.Tolerate(func(c *config.Config) error { return f.Check(c).Err })
		}
	}
	_ = c.Tolerate(joining.CheckState)
	_ = c.Tolerate(func(c *config.Config) error { return adminsocket.CheckPath(c.Text("admin-socket")) })
}

// ignoreFailed ignores a setting whose path has failed with err, unless it comes from a flag.
func (d *Daemon) ignoreFailed(setting string, err error) bool {
	logged := len(d.cfg.Ignored)
	remaining := d.cfg.Tolerate(func(c *config.Config) error {
		if c.Text(setting) == "" {
			return nil
		}
		return err
	})
	logIgnored(d.log, d.cfg.Ignored[logged:])
	return remaining == nil
}

func checkExporter(c *config.Config) error {
	if !c.EnableTracing {
		return nil
	}
	trial := &Daemon{cfg: c, log: zap.NewNop(), metrics: metrics.New(false)}
	defer trial.credentials.Stop()
	_, err := newTraceExport(trial).newExporter() // it is idle until it runs
	return err
}

// ignoredGauge makes ignored settings visible to alerts. The feature that one turns off reports nothing itself.
func ignoredGauge(c *config.Config) prometheus.GaugeFunc {
	return prometheus.NewGaugeFunc(prometheus.GaugeOpts{
		Name: "sluice_ignored_settings", Help: "Variables, file keys and saved settings that the member could not use.",
	}, func() float64 { return float64(len(c.Ignored)) }) // the saved settings are read later
}

func logIgnored(log *zap.Logger, ignored []config.IgnoredSetting) {
	for _, s := range ignored {
		log.Warn("setting is unusable and ignored",
			zap.String("setting", s.Source), zap.Error(s.Err), zap.String("effect", s.Effect))
	}
}
