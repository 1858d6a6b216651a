package rules

import (
	"slices"
	"strings"
	"testing"
	"time"

	"sluice/server/report"
	"sluice/tracing/metrics"
)

// serves gives a member n writes, whose time the verdicts divide.
func serves(member int, n float64, blame tally) change {
	return func(m []Member) {
		m[member].Meters.Writes, m[member].Meters.Blame = metrics.Timing{Count: n}, blame
		for _, seconds := range blame {
			m[member].Meters.Writes.Seconds += seconds
		}
	}
}

func syncs(member int, seconds float64) change {
	return func(m []Member) {
		m[member].Meters.Stages["persist"] = metrics.StageCounts{Disk: metrics.Timing{Count: 100, Seconds: 100 * seconds}}
	}
}

// ownLoad makes the members use most of one machine.
func ownLoad(members []Member) {
	for _, m := range members {
		m.Meters.CPU.Used = 10 * time.Second
	}
}

func rankingCases() []adviceCase {
	idleLeader, slowThird := serves(0, 0, nil), serves(2, 200, tally{"fsync m3": 24})
	far := serves(1, 500, tally{"network m1": 35, "network m3": 35})
	lagging := func(m []Member) {
		m[1].Meters.Behind, m[1].Meters.Lag, m[1].Meters.Stages["apply"] = 10, 4000, metrics.StageCounts{Items: 1000}
	}
	return []adviceCase{
		{"one slow disk of three", []change{serves(0, 400, tally{"cpu m1": 1}), syncs(2, 0.08), slowThird},
			"disk", "Requests through m3 wait for its disk"},
		{"the same beside saturated members", []change{
			starve, ownLoad, serves(0, 50_000, tally{"cpu m1": 100}), syncs(2, 0.08), slowThird,
		}, "disk", "through m3"},
		{"the disk that completes the quorum", []change{
			syncs(1, 0.03), syncs(2, 0.09), serves(0, 500, tally{"fsync m2": 20}),
		}, "disk", "The disk of m2 is"},
		{"syncs inflated by starvation", []change{slowDisks, starve, serves(0, 16_000, tally{"cpu m2": 600, "fsync m1": 40})},
			"cpu", "CPU time on m2"},
		{"light load on a busy machine", []change{starve, serves(0, 2000, tally{"cpu m2": 4})}, "clients", ""},
		{"light load on a cloud disk", []change{syncs(0, 0.003), serves(0, 500, tally{"fsync m1": 1.6})}, "clients", ""},
		{"one hiccup", []change{serves(0, 500, tally{"cpu m1": 1}), func(m []Member) {
			m[0].Meters.Paused = metrics.Timing{Count: 1, Seconds: 0.23}
		}}, "clients", ""},
		{"two causes", []change{serves(0, 500, tally{"fsync m1": 10, "network m2": 9})},
			"disk", "Not sure: disk (53%) and network (47%) cost about as much"},
		{"one wait for a leader, seen by its gate and by its verdict", []change{
			serves(0, 500, tally{"fsync m1": 30, "consensus": 15}), hold("no-leader", 1.0/3),
		}, "disk", "disk (m1) 67%, leader 33%"},
		{"a busy WAL beside a brief wait for the database", []change{
			syncs(0, 0.004), serves(0, 500, tally{"fsync m1": 20}), hold("sealed-buffers", 0.001),
		}, "disk", "Requests through m1 wait for its disk"},
		{"distant follower", []change{idleLeader, far}, "network", "from m2 to the leader m1"},
		{"job", []change{serves(0, 500, tally{"backup m1": 20, "fsync m1": 1})}, "job", "(backup) keeps the disk of m1"},
		{"paused leader", []change{idleLeader, serves(1, 500, tally{"leader m1": 20})}, "pause", "m1 is paused"},
		{"paused endpoint", []change{serves(0, 200, tally{"fsync m1": 0.2}), func(m []Member) {
			m[0].Meters.Paused = metrics.Timing{Count: 10, Seconds: 4}
		}}, "pause", "m1 is paused"},
		{"flood without a user", []change{serves(0, 500, tally{"flood m1": 20})}, "flood", "prefix=KEY"},
		{"watchers that keep up", []change{serves(0, 500, tally{"watchers m1": 20})}, "watchers", "take its CPU time"},
		{"lagging watchers", []change{lagging}, "watchers", "m2 is 400 revisions behind"},
		{"the same beside a slow disk", []change{lagging, slowDisks}, "disk", "400 revisions"},
		{"queue before a slow disk", []change{slowDisks, hold("flight-bytes", 0.7)}, "disk", "gate flight-bytes for 70%"},
	}
}

func TestAdviceGivesTheCommandThatHelps(t *testing.T) {
	for want, changes := range map[string][]change{
		"ETCDCTL_ENDPOINTS=https://m1:2379 ETCDCTL_CACERT=ca.pem etcdctl move-leader b2": {
			serves(0, 0, nil), serves(1, 500, tally{"network m1": 70}),
			func(m []Member) {
				m[0].Meters.Quorum, m[0].ClientURL, m[1].ID = metrics.Timing{Count: 100, Seconds: 7}, "https://m1:2379", "b2"
			},
		},
		`sluice tune --cluster --cacert ca.pem --set-rule 'user="a:b":bytes-per-second=1024KiB'`: {
			serves(0, 500, tally{"flood m1": 70}),
			func(m []Member) {
				m[0].User, m[0].Meters.Stages["propose"] = "a:b", metrics.StageCounts{Bytes: 100 << 20}
			},
		},
	} {
		members := healthy()
		for _, change := range changes {
			change(members)
		}
		a := advise(members, true).WithCommand([]string{"--cluster", "--cacert", "ca.pem"})
		if a.Command != want || !slices.Equal(a.Members, []string{"m1"}) {
			t.Errorf("want %s:\n%s", want, a.Text())
		}
		if steps := a.WithSteps([]report.Location{{Name: "m1", DataDir: "/data"}}).Steps; (steps == nil) != strings.Contains(want, "etcdctl") {
			t.Errorf("%s has the steps %v", want, steps)
		}
	}
}
