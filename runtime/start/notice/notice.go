// Package notice tells the operator how a member has come by its data: by a founding, a restore, a forced start or a
// replacement. These need no repair, but may mean that a volume is lost or not mounted.
//
// A member has at most one notice. It is kept in a file, so that it stands for a day across restarts.
package notice

import (
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"go.uber.org/zap"

	"sluice/internal/condition"
	"sluice/internal/datadir"
	"sluice/internal/meter"
)

const standsFor = 24 * time.Hour

type record struct {
	Cluster uint64    `json:"cluster"`
	Time    time.Time `json:"time"`
	Text    string    `json:"text"`
}

// Post stores a notice about a cluster. text continues the member's name. A failure is only logged.
func Post(log *zap.Logger, snapDir string, cluster uint64, text string) {
	if err := datadir.WriteJSON(snapDir, datadir.Notice, record{cluster, time.Now().UTC(), text}); err != nil {
		log.Warn("cannot store a notice", zap.String("text", text), zap.Error(err))
	}
}

// Show logs and reports the stored notice, if it is about this cluster.
func Show(log *zap.Logger, snapDir string, cluster uint64, conditions *condition.Set, metrics prometheus.Registerer) {
	posted := meter.Share(metrics, prometheus.NewGauge(prometheus.GaugeOpts{
		Name: "sluice_notice_timestamp_seconds",
		Help: "When this member founded, restored or forced its cluster, or replaced a member; otherwise 0.",
	}))
	var r record
	if found, err := datadir.ReadJSON(snapDir, datadir.Notice, &r); !found || err != nil || r.Cluster != cluster {
		return
	}
	posted.Set(float64(r.Time.Unix()))
	c := condition.Notice.At(condition.Info, "At %s, {member} %s", r.Time.Format(time.RFC3339), r.Text)
	stands := func() bool { return time.Since(r.Time).Abs() < standsFor }
	conditions.Probe(datadir.Notice, func() []condition.Condition { return condition.If(stands(), c) })
	if stands() {
		log.Warn("notice", zap.Time("since", r.Time), zap.String("text", "This member "+r.Text))
	}
}
