package health

import (
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"sluice/runtime/workers/announce"
	"sluice/runtime/workers/roles"
)

func TestStateIsNeverGuessed(t *testing.T) {
	for name, test := range map[string]struct {
		peer  roles.Peer
		want  State
		known bool // the scrubs and backups
	}{
		"announces":    {roles.Peer{Connected: true, Status: &announce.Status{}}, Healthy, true},
		"etcd":         {roles.Peer{Connected: true}, Unknown, false},
		"down":         {roles.Peer{}, Unreachable, false},
		"just stopped": {roles.Peer{Status: &announce.Status{}}, Unreachable, false},
		"fenced":       {roles.Peer{Connected: true, Status: &announce.Status{Fenced: true}}, Fenced, true},
		"under repair": {roles.Peer{Status: &announce.Status{Fenced: true, Repairing: true}}, Repairing, false},
	} {
		got := Describe([]roles.Peer{test.peer}).Members[0]
		if got.State != test.want || (got.Scrub != nil) != test.known || (got.Backup != nil) != test.known {
			t.Errorf("%s: got %+v, want %s", name, got, test.want)
		}
	}
}

func TestMetricsDescribeTheMemberAndItsCluster(t *testing.T) {
	local := announce.Status{
		Role: announce.Standby, Fenced: true, Mismatch: true,
		ScrubInterval: time.Minute, LastCleanPass: time.Unix(1000, 5e8),
	}
	peers := []roles.Peer{
		{ID: 1, Connected: true, Status: &announce.Status{}}, {ID: 2, Connected: true}, {ID: 3},
		{ID: 4, Learner: true, Connected: true, Status: &local},
	}
	registry := prometheus.NewPedanticRegistry()
	registry.MustRegister(&Collector{
		ID: 4, Cluster: func() Cluster { return Describe(peers) }, Local: func() announce.Status { return local },
	})
	families, err := registry.Gather()
	if err != nil {
		t.Fatal(err)
	}
	got := map[string]float64{}
	for _, family := range families {
		for _, m := range family.GetMetric() {
			name := strings.TrimPrefix(family.GetName(), "sluice_")
			for _, label := range m.GetLabel() {
				name += " " + label.GetValue()
			}
			got[name] = m.GetGauge().GetValue()
		}
	}
	for name, want := range map[string]float64{
		"cluster_failures_tolerated": 0, "cluster_voters": 3, "cluster_voters_unknown": 1,
		"cluster_members healthy": 1, "cluster_members unknown": 1, "cluster_members unreachable": 1,
		"cluster_members fenced": 1, "cluster_members repairing": 0, "member_role standby": 1, "member_role voter": 0,
		"member_fenced": 1, "member_repairing": 0, "scrub_mismatch": 1,
		"scrub_interval_seconds": 60, "scrub_last_clean_timestamp_seconds": 1000.5,
		"backup_interval_seconds": 0, "backup_last_success_timestamp_seconds": 0,
	} {
		if value, ok := got[name]; !ok || value != want {
			t.Errorf("%s is %v (present: %t), want %v", name, value, ok, want)
		}
	}
}
