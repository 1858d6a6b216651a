package diagnosis

import (
	"errors"
	"os"
	"strings"
	"time"

	"go.uber.org/zap"

	"sluice/internal/condition"
	"sluice/internal/event"
	"sluice/runtime/settings"
	"sluice/runtime/workers/leadership"
	"sluice/runtime/workers/repair"
	"sluice/server/access/redact"
	"sluice/server/config"
	"sluice/server/features/diagnosis/crashes"
	"sluice/server/features/diagnosis/rules"
)

func (d *diagnosis) recordStart() {
	now := time.Now()
	starts, err := crashes.Start(d.Config.DataDir, now)
	after := ""
	if len(starts) > 0 && starts[len(starts)-1].Equal(now) {
		after = ", after a crash"
	}
	start := event.New(event.Start, "{member} started Sluice %s%s.", config.Own, after)
	if _, missing := os.Stat(d.incidentsDir()); missing != nil && after == "" {
		start.Text = strings.TrimSuffix(start.Text, ".") + " with a new data directory."
		if d.Initialized {
			start = event.New(event.Start, "{member} started Sluice %s at revision %d, on data that was restored from a "+
				"snapshot, or that etcd or an older Sluice has left.", config.Own, d.Member.Revision())
			start.Planned = event.Member // etcd has announced no stop
		}
	}
	d.Events.Add(start)
	if e, changed := d.incidents.NoteSettings(givenSettings(d.Config)); changed {
		d.Events.Add(e)
	}
	if err != nil {
		d.Log.Warn("cannot record the start, so a crash loop may go unreported", zap.Error(err))
	}
	d.Conditions.Probe("crashes", func() []condition.Condition { return rules.Crashes(starts, time.Now()) })
}

// givenSettings returns the settings that are not at their defaults, apart from secrets and those for the first start.
func givenSettings(c *config.Config) map[string]string {
	given := map[string]string{}
	for s := range settings.All() {
		if c.Origin(s.Name) != settings.FromDefault && !s.Secret && !strings.HasPrefix(s.Name, "initial-") {
			value, _ := c.Effective(s.Name)
			given[s.Name] = redact.Value(s.Name, value)
		}
	}
	return given
}

// recordStop takes the error with which the member has ended. A failure counts as a crash.
func (d *diagnosis) recordStop(failure error) {
	if !isOrderly(failure) {
		return
	}
	if err := crashes.Stop(d.Config.DataDir); err != nil {
		d.Log.Warn("cannot record the orderly stop, so it will count as a crash", zap.Error(err))
	}
}

// isOrderly reports whether a member that has ended with an error, or with nil, has stopped on purpose.
func isOrderly(failure error) bool {
	return failure == nil || errors.Is(failure, repair.ErrRestart) || errors.Is(failure, leadership.ErrRemoved)
}
