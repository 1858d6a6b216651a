package rules

import (
	"strings"
	"testing"
	"time"

	"sluice/internal/calls"
	"sluice/internal/cause"
	"sluice/internal/loads"
	"sluice/server/report"
	"sluice/server/report/counters"
	"sluice/tracing/metrics"
)

// This file states the reasons for the clauses that no recorded trial depends on.

// A case's advice must contain says, unless that begins with an exclamation mark. Then it must not contain the rest.
func checkReasons(t *testing.T, cases []adviceCase) {
	t.Helper()
	for _, c := range cases {
		members := healthy()
		for _, change := range c.changes {
			change(members)
		}
		a := advise(withVerdicts(members), true).WithCommand(nil)
		got, text := string(a.Bottleneck), strings.Join(strings.Fields(a.Text()), " ")
		if a.Bottleneck == cause.Setting {
			got = a.Setting + "=" + a.Recommended
		}
		part, absent := strings.CutPrefix(c.says, "!")
		if got != c.want || strings.Contains(text, part) == absent {
			t.Errorf("%s: got %s, want %s and %q:\n%s", c.name, got, c.want, c.says, a.Text())
		}
	}
}

var light = serves(0, 5000, tally{"cpu m1": 1})

func judged(verdict, where string, age float64) change { return saw(calls.Judged, verdict, where, age) }

// surveys gives m1 a record without slow calls, and 500 writes.
func surveys(blame tally) change {
	return func(m []Member) {
		serves(0, 500, blame)(m)
		m[0].Calls = &calls.Record{Seconds: 60, Count: 500}
	}
}

// works gives m1 expensive calls, which took some seconds and ended some seconds ago.
func works(seconds, age float64) change {
	return func(m []Member) {
		m[0].Work = loads.Work{Method: "Txn", Count: 2, Seconds: seconds, Age: age, First: age}
	}
}

func crowded(m []Member) { m[0].Meters.CPU.RunQueue = 80 * time.Second }

func TestCureForCPUTimeNeedsItsMeasurement(t *testing.T) {
	busyCPU := surveys(tally{"cpu m1": 20})
	etcd := func(m []Member) { m[1].Meters, m[1].Etcd, m[1].Ack = nil, true, 0.3 }
	stopped := func(m []Member) { m[0].Meters.Paused = metrics.Timing{Count: 1, Seconds: 4} }
	traced := []change{set(samplingRate, "1000000"), ownLoad, func(m []Member) { m[0].Tracing = true }}
	checkReasons(t, []adviceCase{
		{"one large deletion", []change{surveys(tally{"apply m1": 20}), works(0.3, 1)}, "cpu", "Expensive Txn"},
		{"apply without expensive calls", []change{surveys(tally{"apply m1": 20})}, "cpu", "!Add cores"},
		{"read without expensive calls", []change{surveys(tally{"read m1": 20})}, "cpu", "!Add cores"},
		{"calls that other programs slow down", []change{busyCPU, works(5, 1), crowded}, "cpu", "move other work"},
		{"calls that a quota slows down", []change{surveys(tally{"throttled m1": 20}), works(5, 1)}, "cpu", "CPU limit"},
		{"present expensive calls", []change{busyCPU, works(5, 1)}, "cpu", "Expensive Txn"},
		{"earlier expensive calls", []change{busyCPU, works(5, 20)}, "cpu", "were the limit, most recently 20 s ago"},
		{"light load", []change{busyCPU}, "cpu", "!Add cores"},
		{"light load with slow calls", []change{light, judged("cpu", "m1", 0)}, "cpu", "Add cores"},
		{"calls before the interval", []change{surveys(tally{"apply m1": 20}), works(5, 70)}, "cpu", "!Txn"},
		{"stage that is busy waiting for a core", []change{busyCPU, crowded, busy("apply", 0.9)}, "cpu", "Add cores"},
		{"other programs beside a slow etcd", []change{busyCPU, crowded, etcd}, "cpu", ""},
		{"expensive calls beside a slow etcd", []change{busyCPU, works(5, 1), etcd}, "cpu", ""},
		{"ended stall beside a slow etcd", []change{light, judged("fsync", "m1", 20), etcd}, "unknown", "runs etcd"},
		{"tracing beside logins", append(traced, serves(0, 50_000, tally{"password m1": 500})), "cpu", "tokens"},
		{"a sampling rate without an exporter", []change{traced[0], busyCPU}, "cpu", "!Tracing"},
		{"starvation that stops the ticks", []change{surveys(tally{"follower m1": 20}), crowded, stopped}, "cpu", ""},
		{"stop on a busy machine", []change{surveys(tally{"follower m1": 20}), stopped, func(m []Member) {
			m[0].Meters.CPU.Used, m[0].Meters.CPU.RunQueue = 100*time.Millisecond, 5*time.Second
		}}, "pause", ""},
	})
}

func TestOnlyACauseThatMattersIsNamed(t *testing.T) {
	loaded := func(blame tally) change { return serves(0, 50_000, blame) }
	paused := func(n float64) change {
		return func(m []Member) { m[0].Meters.Paused = metrics.Timing{Count: n, Seconds: 0.05 * n} }
	}
	checkReasons(t, []adviceCase{
		{"loaded cluster with idle cores", []change{loaded(tally{"cpu m1": 100})}, "clients", ""},
		{"saturated disk under one client", []change{serves(0, 5000, tally{"fsync m1": 10}), syncs(0, 0.09)}, "disk", ""},
		{"short link under load", []change{loaded(tally{"network m2": 100})}, "network", "!Keep the leader"},
		{"the same under one client", []change{serves(0, 5000, tally{"network m2": 10})}, "clients", ""},
		{"link with a part of the time", []change{loaded(tally{"network m2": 30, "reply m1": 70})}, "clients", ""},
		{"job with a small part", []change{loaded(tally{"backup m1": 25, "reply m1": 75})}, "clients", ""},
		{"repeated short pauses", []change{loaded(tally{"follower m1": 100}), paused(2)}, "pause", ""},
		{"one short pause", []change{loaded(tally{"follower m1": 100}), paused(1)}, "clients", ""},
		{"removed member", []change{surveys(tally{"fsync unknown": 20})}, "clients", ""},
		{"survey without a sample", []change{slowDisks, func(m []Member) { m[0].Calls = &calls.Record{} }},
			"clients", "!faster or dedicated"},
		{"step without a cause", []change{surveys(tally{"commit m1": 20})}, "unknown", "the step commit on m1"},
	})
}

func TestCureForADiskOrLinkFitsTheCluster(t *testing.T) {
	slowThird := []change{serves(0, 0, nil), syncs(2, 0.08), serves(2, 200, tally{"fsync m3": 24})}
	far := func(more ...change) []change {
		return append([]change{serves(0, 0, nil), serves(1, 500, tally{"network m1": 70}), func(m []Member) {
			m[0].Meters.Quorum, m[0].ClientURL, m[1].ID = metrics.Timing{Count: 100, Seconds: 7}, "http://m1:2379", "b2"
		}}, more...)
	}
	ended := func(m []Member) { m[1].Meters.Ages, m[2].Ack = tally{"network m1": 20}, 0.07 }
	checkReasons(t, []adviceCase{
		{"quorum that needs the slow disk", append(slowThird, func(m []Member) { m[1].Learner = true }),
			"disk", "!endpoints"},
		{"slow disk of a member that is not called", []change{syncs(2, 0.08), serves(0, 200, tally{"fsync m3": 24})},
			"disk", "!endpoints"},
		{"slow WAL that holds back the database", []change{slowDisks, hold("sealed-buffers", 0.6)}, "disk", "!the database"},
		{"clients that call the leader", []change{serves(0, 500, tally{"network m2": 70})}, "network", "!Send the clients"},
		{"link that is as slow as before", far(ended), "network", "!faster now"},
		{"leader without a client URL", far(func(m []Member) { m[0].ClientURL = "" }), "network", "!move-leader"},
		{"busy learner", far(func(m []Member) { m[1].Learner = true }), "network", "!move-leader"},
	})
	voters := newCluster([]Member{{Leader: true, Ack: 1}, {Learner: true, Ack: 2}, {}, {Ack: 5}, {Ack: 6}})
	if got := voters.quorumAck(); got != 5 {
		t.Errorf("the quorum's acknowledgement takes %v, want 5", got)
	}
}

func TestSlowLinksOfAFormerLeaderAreNotBlamedOnItsSuccessor(t *testing.T) {
	elected := func(m []Member) { m[0].Election = calls.Election{From: "m3", To: "m1", Changes: 1, Age: 5} }
	moved := func(m []Member) {
		elected(m)
		m[1].Ack, m[2].Ack = 0.002, 0.1
	}
	const former = "between the former leader m3 and its peers"
	checkReasons(t, []adviceCase{
		{"clients of the successor", []change{moved, serves(0, 500, tally{"network m3": 70})}, "network", former},
		{
			"clients of a follower", []change{moved, serves(0, 0, nil), serves(1, 500, tally{"network m3": 70})},
			"network", former,
		}, {
			"its own clients", []change{moved, serves(0, 0, nil), serves(2, 500, tally{"network m3": 70})},
			"network", "from m3 to the leader m1",
		}, {
			"its links have recovered", []change{elected, serves(0, 500, tally{"network m3": 70}), func(m []Member) {
				m[1].Ack, m[2].Ack, m[2].Meters.Quorum = 0.002, 0.002, metrics.Timing{Count: 100, Seconds: 10}
			}}, "network", former,
		}, {
			"a distant follower", []change{elected, serves(0, 0, nil), serves(1, 500, tally{"network m3": 70}),
				func(m []Member) { m[1].Ack, m[2].Ack = 0.1, 0.002 }}, "network", "from m2 to the leader m1",
		}, {
			"the quorum still needs it", []change{elected, serves(0, 500, tally{"network m3": 70}),
				func(m []Member) { m[2].Ack = 0.1 }}, "network", "is the limit",
		}, {
			"the successor's links are slow too", []change{moved, serves(0, 500, tally{"network m3": 40, "network m1": 30})},
			"network", "between the leader m1 and its peers",
		},
	})
}

func TestElectionIsDescribedByTheMembersThatSawIt(t *testing.T) {
	knows := func(member int, e calls.Election) change { return func(m []Member) { m[member].Election = e } }
	change2, waited := calls.Election{From: "m3", To: "m2", Age: 11, Changes: 1}, judged("consensus", "", 11)
	started, failed := calls.Election{To: "m2", Age: 11}, func(age float64) change { return saw(calls.Failed, "", "", age) }
	checkReasons(t, []adviceCase{
		{"election", []change{light, waited, failed(11), knows(0, change2)},
			"leader", "The leader changed from m3 to m2, most recently 11 s ago. Failed calls: 20."},
		{"called member has restarted", []change{light, waited, knows(0, started), knows(1, change2)}, "leader", "from m3"},
		{"all have restarted", []change{light, waited, knows(0, started)}, "leader", "Requests to m1 waited for a leader"},
		{"another member has only lost contact", []change{
			light, waited, knows(0, change2), knows(1, calls.Election{From: "m2", To: "m2", Changes: 2}),
		}, "leader", "from m3"},
		{"new leader without meters", []change{light, waited, knows(0, change2), func(m []Member) {
			m[0].Leader, m[1].Leader, m[1].Meters = false, true, nil
		}}, "leader", "!Not sure"},
		{"transfer after an election", []change{light, waited, knows(0, calls.Election{
			From: "m3", To: "m1", Changes: 2, Earlier: []string{"m2"},
		})}, "leader", "changed from m2 to m3 to m1"},
		{"quorum that has returned", []change{light, waited, knows(0, calls.Election{From: "m1", To: "m1", Seconds: 4})},
			"leader", "The leader m1 lost contact with a majority for 4 s"},
		{"smaller cause that lasts", []change{light, waited, knows(0, change2), judged("network", "m2", 0), func(m []Member) {
			m[0].Calls.Groups[0].Seconds = 400
		}}, "leader", "cut off. The network between the leader m1 and its peers is the limit."},
		{"election that delayed one call", []change{light, waited, knows(0, change2), func(m []Member) {
			m[0].Calls.Groups[0].Seconds = 0.6
		}}, "leader", "!Act only"},
		{"quick failures during a transfer", []change{light, failed(11), knows(0, change2)}, "leader", ""},
		{"failures long after it", []change{light, failed(2), knows(0, change2)}, "unknown", "unknown reason"},
		{"failures without one", []change{light, failed(0)}, "unknown", "unknown reason"},
		{"refusals just after it", []change{light, saw(calls.Refused, "", "", 0), knows(0, calls.Election{
			From: "m3", To: "m2", Changes: 1,
		})}, "unknown", "Calls were refused"},
		{"one refusal among slow calls", []change{
			light, set("waiting-max", "4"), refuse("waiting-max", 1), saw(calls.Slow, "", "", 0),
		}, "unknown", "no verdict yet"},
	})
}

func wal(batchBytes, busyShare float64) change {
	return func(m []Member) {
		m[0].Meters.Stages["persist"] = metrics.StageCounts{Disk: metrics.Timing{Count: 1000, Seconds: 10 * busyShare}, Bytes: 1000 * batchBytes}
	}
}

// uses sets the share of a machine that the members use together, and how busy their database writers are.
func uses(cpuShare, databaseShare float64) change {
	return func(members []Member) {
		for _, m := range members {
			cpu := &m.Meters.CPU
			cpu.Used = time.Duration(cpuShare * float64(cpu.Wall) * float64(cpu.Procs) / float64(len(members)))
			m.Meters.Stages["backend"] = metrics.StageCounts{Batches: metrics.Timing{Count: 100, Seconds: databaseShare * m.Meters.Seconds}}
		}
	}
}

func TestLimitIsRaisedOnlyIfThereIsRoomBehindIt(t *testing.T) {
	const large = 2 * efficientSyncBytes
	flooded, window := surveys(tally{"flood m1": 100}), hold("flight-bytes", 0.9)
	longLink := func(m []Member) { m[0].Meters.Quorum = metrics.Timing{Count: 100, Seconds: 7} }
	linked := surveys(tally{"network m2": 100})
	slowPeer := func(m []Member) { wal(16*large, 0.7)(m[2:]) }
	checkReasons(t, []adviceCase{
		{"large writes that wait for syncs", []change{flooded, window, wal(large, 0.7)}, "flight-bytes=2MiB", ""},
		{"the same on full cores", []change{flooded, window, wal(large, 0.7), ownLoad}, "flood", ""},
		{"the same on half-used cores", []change{flooded, window, wal(large, 0.66), uses(0.53, 0.42)},
			"flight-bytes=2MiB", ""},
		{"the same on nearly full cores", []change{flooded, window, wal(large, 0.66), uses(0.68, 0.42)}, "flood", ""},
		{"the same with fast cores, which leave the disk few gaps", []change{
			flooded, window, wal(large, 0.85), uses(0.1, 0.2),
		}, "flight-bytes=2MiB", ""},
		{"the same on a disk without gaps", []change{flooded, window, wal(large, 0.95), uses(0.1, 0.2)}, "flood", ""},
		{"the same when the database barely keeps up", []change{flooded, window, wal(large, 0.76), uses(0.3, 0.77)},
			"flood", ""},
		{"the same on a fast disk", []change{flooded, window, wal(large, 0.1)}, "flood", ""},
		{"the same on the only slow disk, for which the window does not wait", []change{
			flooded, window, wal(10*large, 0.83), uses(0.5, 0.49),
		}, "flood", ""},
		{"the same beside a member with such a disk", []change{flooded, window, wal(large, 0.7), slowPeer}, "flood", ""},
		{"syncs that already cover the writes of several members", []change{flooded, window, wal(1.4*large, 0.8)},
			"flood", ""},
		{"a wider window that still limits the syncs", []change{
			flooded, set("flight-bytes", "2MiB"), window, wal(4*large, 0.7),
		}, "flight-bytes=8MiB", ""},
		{"a slow disk beside an idle member with a wide window", []change{
			flooded, window, wal(10*large, 0.83), func(m []Member) { m[1].Settings["flight-bytes"] = "8MiB" },
		}, "flood", ""},
		{"requests that each exceed the window", []change{flooded, window, func(m []Member) {
			m[0].Meters.Stages["persist"] = metrics.StageCounts{Disk: metrics.Timing{Count: 1000, Seconds: 7}, Items: 1000, Bytes: 1000 << 20}
		}}, "flight-bytes=2MiB", ""},
		{"a wide window beside a member whose WAL writes are at their limit", []change{
			flooded, set("flight-bytes", "8MiB"), window, wal(12*large, 0.7), slowPeer,
			func(m []Member) { m[2].Meters.Gates["batch-persist-bytes"] = counters.Gate{Closed: 9} },
		}, "flood", ""},
		{"a wide window before a disk that has fallen behind", []change{
			flooded, set("flight-bytes", "8MiB"), window, hold("raft-unsynced-bytes", 0.85), wal(12*large, 0.87),
		}, "flood", ""},
		{"another limit before that disk", []change{flooded, hold("mailbox-propose", 0.9), wal(large, 0.7)}, "flood", ""},
		{"default limit on a long link", []change{linked, longLink, hold("mailbox-propose", 0.9)},
			"mailbox-propose=16384", ""},
		{"fixed window on a long link", []change{linked, longLink, set("flight-bytes", "1MiB"), window},
			"flight-bytes=4MiB", ""},
		{"tight limit beside busy cores", []change{
			surveys(tally{"cpu m1": 100}), set("flight-bytes", "1KiB"), hold("flight-bytes", 0.1),
		}, "flight-bytes=512KiB", ""},
		{"read budget beside large writes", []change{
			flooded, set("read-budget-bytes", "1KiB"), hold("read-budget-bytes", 0.9), wal(large, 0.9),
		}, "read-budget-bytes=256MiB", "!WAL sync"},
		{"limit without any sync", []change{window, func(m []Member) { clear(m[0].Meters.Stages) }},
			"flight-bytes=2MiB", "!WAL sync"},
		{"member that does not report the setting", []change{window, set("flight-bytes", "")}, "clients", ""},
		{"default that the memory limit has lowered", []change{
			set("read-budget-bytes", "1MiB"), hold("read-budget-bytes", 0.1),
			func(m []Member) { m[0].Ceilings = map[string]int64{"read-budget-bytes": 1 << 20} },
		}, "clients", ""},
		{"apply falls behind", []change{refuse("commit-apply-gap", 50_000)}, "clients", ""},
		{"tight gap", []change{set("commit-apply-gap", "1"), refuse("commit-apply-gap", 50_000)},
			"commit-apply-gap=5000", ""},
		{"peer falls behind", []change{refuse("mailbox-peer-log", 50_000)}, "clients", ""},
		{"refusals that no setting ends", []change{refuse("max-request-bytes", 50_000)}, "clients", ""},
		{"refusals beside another limit", []change{window, refuse("waiting-max", 9)},
			"flight-bytes=2MiB", "rejected at the gate waiting-max"},
	})
}

func TestBatchSettingIsNamedOnlyIfItMakesBatchesSmall(t *testing.T) {
	batches := func(size, bytes float64) change {
		return func(m []Member) {
			n := 100_000 / size
			m[0].Meters.Stages["propose"] = metrics.StageCounts{Batches: metrics.Timing{Count: n, Seconds: 1}, Items: 100_000, Bytes: n * bytes}
		}
	}
	tight, held := set("batch-propose", "1"), hold("batch-propose", 0.01)
	commits := func(n float64) change {
		return func(m []Member) {
			m[0].Meters.Stages["backend"] = metrics.StageCounts{Batches: metrics.Timing{Count: n, Seconds: 9}}
		}
	}
	off := set("batch-persist-linger", "0s")
	takes := func(seconds float64) change { return serves(0, 1000, tally{"fsync m1": 1000 * seconds}) }
	checkReasons(t, []adviceCase{
		{"small batches", []change{tight, held, batches(1, 1)}, "batch-propose=4096", ""},
		{"large requests", []change{tight, held, batches(1, efficientSyncBytes)}, "clients", ""},
		{"many requests", []change{tight, held, batches(efficientBatch, 1)}, "clients", ""},
		{"default limit", []change{held, batches(1, 1)}, "clients", ""},
		{"limit that is not reached", []change{tight, batches(1, 1)}, "clients", ""},
		{"few, long commits", []change{set("backend-batch-limit", "1"), commits(100)}, "clients", ""},
		{"many commits by default", []change{commits(5000)}, "clients", ""},
		{"writes that need one sync", []change{off, wal(1, 0.9), takes(0.01)}, "disk", ""},
		{"disk that is often idle", []change{off, wal(1, 0.5), takes(0.02)}, "disk", ""},
		{"syncs too short to wait for", []change{off, takes(0.02), func(m []Member) {
			m[0].Meters.Stages["persist"] = metrics.StageCounts{Disk: metrics.Timing{Count: 9000, Seconds: 9}}
		}}, "disk", ""},
		{"follower's disk", []change{off, takes(0.2), syncs(1, 0.09)}, "disk", ""},
	})
}

func TestACommandIsPrintedOnce(t *testing.T) {
	raise := report.Advice{Setting: "a", Recommended: "1"}
	for want, a := range map[int]report.Advice{0: raise, 1: raise.WithSteps([]report.Location{{Name: "m1", DataDir: "/data"}})} {
		if got := strings.Count(a.Text(), "Run"); got != want {
			t.Errorf("want %d commands:\n%s", want, a.Text())
		}
	}
}
