package statuspage

import (
	"strings"
	"testing"
	"time"

	"sluice/server/report"
)

func TestJSONHasEachMembersHealthAndAges(t *testing.T) {
	now := time.Date(2030, 1, 1, 12, 0, 0, 0, time.UTC)
	past, ahead := &report.Job{Interval: 600, Last: now.Add(-time.Minute)}, &report.Job{Interval: 5, Last: now.Add(time.Hour)}
	p := fake(func(c *Config) {
		c.Now = func() time.Time { return now }
		c.Health = func() (report.Health, map[uint64]report.MemberHealth) {
			return report.Health{Voters: 2, Live: 2, Unknown: 1}, map[uint64]report.MemberHealth{
				1: {Role: "voter", State: "healthy", Scrub: past, Backup: &report.Job{}},
				2: {Role: "standby", State: "fenced", Mismatch: true, Backup: ahead},
				3: {Role: "voter", State: "unknown"},
			}
		}
	})
	body := get(p, JSONPath).Body.String()
	for _, want := range []string{
		`"health":{"voters":2,"live":2,"unknown":1,"failures_tolerated":0}`,
		`"healthy","scrub":{"interval_s":600,"last":"2030-01-01T11:59:00Z","age_s":60},"backup":{"interval_s":0}}`,
		`"state":"fenced","mismatch":true,"backup":{"interval_s":5,"last":"2030-01-01T13:00:00Z","age_s":0}}`,
		`"health":{"role":"voter","state":"unknown"}`,
	} {
		if !strings.Contains(body, want) {
			t.Errorf("the response lacks %s:\n%s", want, body)
		}
	}
}
