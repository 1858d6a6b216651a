package rules

import (
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"sluice/internal/calls"
	"sluice/internal/cause"
	"sluice/internal/loads"
)

// saw adds 20 calls of up to 0.4 s, in two bursts, to the record of m1.
func saw(outcome calls.Outcome, name, where string, age float64) change {
	return func(m []Member) {
		m[0].Meters.Calls.Merge(calls.Record{Seconds: 60, Count: 500, Groups: []calls.Group{{
			Label: calls.Label{Outcome: outcome, Name: name, Where: where},
			Count: 20, Seconds: 4, Bursts: 2, Age: age, Peaks: []calls.Peak{{Age: age, Seconds: 0.4}},
		}}})
		m[0].Calls = new(m[0].Meters.Calls)
	}
}

func recordCases() []adviceCase {

	slow := func(verdict, where string, age float64) change { return saw(calls.Judged, verdict, where, age) }
	etcd := func(m []Member) { m[1].Meters, m[1].Etcd = nil, true }
	work := func(prefix string) change {
		return func(m []Member) {
			m[0].Work = loads.Work{
				Method: "Txn", Client: "10.0.0.7:4", User: "a\x1b", Prefix: prefix, Count: 9, Seconds: 8,
			}
		}
	}
	return []adviceCase{
		{"disk that stalls", []change{light, slow("fsync", "m1", 1)}, "disk", "The disk of m1 stalled twice"},
		{"pause that has ended", []change{light, slow("follower", "m2", 32)},
			"pause", "waited while m2 was paused, most recently 32 s ago. Check"},
		{"stall before a new leader", []change{light, slow("fsync", "m1", 8), func(m []Member) {
			m[0].Meters.Calls = calls.Record{}
		}}, "disk", "8 s ago"},
		{"one slow call", []change{light, slow("cpu", "m1", 0), func(m []Member) { m[0].Calls.Groups[0].Seconds = 0.2 }},
			"cpu", "Act only if that recurs"},
		{"routine lists beside a heavy load", []change{starve, slow("cpu", "m2", 0), func(m []Member) {
			m[0].Work = loads.Work{Method: "Range", Count: 10, Seconds: 0.5, First: 55, Age: 40}
		}}, "cpu", "CPU time on m2 is the limit"},
		{"logins that fill the CPU", []change{light, starve, slow("password", "m1", 0)}, "cpu", "reuse their tokens"},
		{"etcd in the quorum", []change{light, etcd, syncs(2, 0.003), slow("quorum", "m2", 0)},
			"unknown", "wait for m2, which runs etcd"},
		{"etcd outside the quorum", []change{light, etcd, func(m []Member) { m[1].Ack = 0.3 }},
			"unknown", "through m2, which runs etcd"},
		{"slow etcd beside busy cores", []change{
			etcd, serves(0, 50_000, tally{"cpu m1": 300}), func(m []Member) { m[1].Ack = 0.05 },
		}, "unknown", "through m2, which runs etcd"},
		{"healthy etcd", []change{light, etcd, func(m []Member) { m[1].Ack = 0.004 }},
			"clients", "Not sure: calls to m2 are not counted"},
		{"lists above the memory limit", []change{refuse("answer-bytes", 3)},
			"memory-limit=", "memory limit of m1 rejects"},
		{"expensive client", []change{light, starve, slow("apply", "m1", 0), work(`"/a/"`)},
			"cpu", `Txn calls from the user a\x1b at 10.0.0.7:4 for the prefix "/a/"`},
		{"expensive client beside a few logins", []change{
			light, slow("password", "m1", 0), slow("apply", "m1", 0), slow("apply", "m1", 0), work(""),
		}, "cpu", "Expensive Txn calls"},
		{"expensive client without keys", []change{light, slow("apply", "m1", 0), work("")}, "cpu", "ask m1 itself"},
	}
}

func TestTroubleIsNeverAnsweredWithClientsOrIdle(t *testing.T) {
	outcomes := []calls.Outcome{calls.Slow, calls.Refused, calls.Failed, calls.Judged, calls.Judged, calls.Paused}
	verdicts := strings.Fields(
		"fsync queue apply reply quorum network cpu leader flood watchers backup consensus not-ready")
	places := []string{"", "m1", "m3", "unknown", "gone"}
	others := slices.Concat(resourceCases(), rankingCases(), tracingCases())
	for seed := range uint64(2000) {
		rng, members := rand.New(rand.NewPCG(seed, 0)), healthy()
		for range 1 + rng.IntN(3) {
			saw(outcomes[rng.IntN(len(outcomes))], verdicts[rng.IntN(len(verdicts))], places[rng.IntN(len(places))],
				float64(rng.IntN(2)*30))(members)
		}
		for _, change := range others[rng.IntN(len(others))].changes {
			change(members)
		}
		a := advise(members, true)
		text := a.Text()
		if a.Bottleneck == cause.Clients || a.Bottleneck == cause.Idle || !strings.Contains(text, "Calls in the last") ||
			strings.Contains(text, "Inf") || strings.Contains(text, "NaN") {
			t.Fatalf("seed %d:\n%s", seed, text)
		}
	}
}
