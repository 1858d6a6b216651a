package rules

import (
	"strings"
	"testing"

	"sluice/internal/calls"
	"sluice/internal/condition"
	"sluice/tracing/metrics"
)

func TestTroubleThatMakesNoCallSlowIsNamed(t *testing.T) {
	rejects := func(n, age float64) change {
		return func(m []Member) {
			m[1].Calls = &calls.Record{Seconds: 60, Count: 900, Unserved: 100, Reasons: []calls.Group{
				{Label: calls.Label{Outcome: calls.Rejected, Name: "permission denied"}, Count: n, Age: age},
			}}
		}
	}
	conflicts := func(n float64) change {
		return func(m []Member) { m[1].Calls = &calls.Record{Seconds: 60, Count: 1000, Writes: 1000, Conflicts: n} }
	}
	oneSlowDisk := func(m []Member) {
		m[2].Meters.Stages["persist"] = metrics.StageCounts{Disk: metrics.Timing{Count: 30, Seconds: 9}}
	}
	checkReasons(t, []adviceCase{
		{"health", nil, "clients", "Advice: Nothing is slow."},
		{"a tenth is rejected", []change{rejects(100, 0)}, "clients",
			"Advice: 100 of 1000 attempts were rejected (mostly: permission denied)."},
		{"rejections have ended", []change{rejects(100, 20)}, "clients", "denied), most recently 20 s ago."},
		{"fewer are no concern", []change{rejects(99, 0)}, "clients", "Advice: Nothing is slow."},
		{"but are counted", []change{rejects(99, 0)}, "clients", "99 were rejected (mostly: permission denied"},
		{"rejections beside a cause", []change{slowDisks, rejects(100, 0)}, "disk", "Also, 100 of 1000"},
		{"rejections on busy CPUs", []change{starve, rejects(900, 0)}, "clients", "!Add cores"},
		{"one slow disk", []change{oneSlowDisk}, "clients", "m3 takes 300 ms for a sync. " + DiskRisk},
		{"a learner's", []change{oneSlowDisk, func(m []Member) { m[2].Learner = true }}, "clients", "!another member"},
		{"contention", []change{conflicts(500)}, "unknown", "Not sure: 50% of the writes"},
		{"contention on busy CPUs", []change{starve, conflicts(900)}, "unknown", "!Add cores"},
		{"contention on slow disks", []change{slowDisks, conflicts(900)}, "disk", ""},
		{"some conflicts", []change{conflicts(499)}, "clients", ""},
	})
}

func TestDelayThatEndsWithAStartIsNotTheNetwork(t *testing.T) {
	restarted := func(m []Member) { m[2].Restarted = 6 }
	checkReasons(t, []adviceCase{
		{"at the start", []change{light, judged("network", "m3", 5), restarted}, "pause", "restart: m3 started 6 s ago."},
		{"it lasts", []change{light, judged("network", "m3", 0), restarted}, "network", "m3 started 6 s ago"},
		{"long before", []change{light, judged("network", "m3", 30), restarted}, "network", ""},
		{"a disk", []change{light, judged("fsync", "m1", 5), restarted}, "disk", ""},
		{"an election", []change{light, judged("consensus", "", 5), restarted}, "leader", "restart: m3 started"},
		{"no delay", []change{light, restarted}, "clients", "Advice: Nothing is slow."},
	})
}

func TestEveryKindOfWarningComesBeforeAnAllClear(t *testing.T) {
	for _, spec := range condition.Kinds() {
		a := withFindings(advise(healthy(), true), []condition.Condition{spec.Kind.Warn("Look here.")}, nil)
		if a.Finding != spec.Kind || !strings.HasPrefix(a.Summary, "Look here.") || strings.Contains(a.Summary, "Nothing") {
			t.Errorf("%s: %s", spec.Kind, a.Text())
		}
	}
}

func TestManyRejectionsComeBeforeAFewSlowCalls(t *testing.T) {
	rejects := func(n float64) change {
		return func(m []Member) {
			m[1].Calls = &calls.Record{Seconds: 60, Count: 1000, Reasons: []calls.Group{
				{Label: calls.Label{Outcome: calls.Rejected, Name: "permission denied"}, Count: n},
			}}
		}
	}
	oneSlowCall := func(verdict, where string) change {
		return func(m []Member) {
			m[0].Calls = &calls.Record{Seconds: 60, Count: 1, Groups: []calls.Group{
				{Label: calls.Label{Outcome: calls.Slow}, Count: 1, Seconds: 0.2, Age: 30},
				{Label: calls.Label{Outcome: calls.Judged, Name: verdict, Where: where}, Count: 1, Seconds: 0.2, Age: 30},
			}}
		}
	}
	login := []change{light, oneSlowCall("password", "m1"), rejects(1000)}
	restart := []change{light, oneSlowCall("network", "m3"), rejects(1000), func(m []Member) { m[2].Restarted = 31 }}
	checkReasons(t, []adviceCase{
		{"a slow login", login, "clients", "Advice: 1000 of 1001 attempts were rejected"},
		{"is still named", login, "clients", "For a few calls only, password hashing"},
		{"and not denied", login, "clients", "!No call is slow"},
		{"few rejections", []change{light, oneSlowCall("password", "m1"), rejects(50)}, "cpu", "Advice: For a few calls"},
		{"a restart can explain both", restart, "pause", "m3 started 31 s ago"},
	})
}
