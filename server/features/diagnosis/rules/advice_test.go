package rules

import (
	"slices"
	"strings"
	"testing"
	"time"
	"unicode/utf8"

	"sluice/internal/cause"
	"sluice/runtime/settings"
	"sluice/server/report"
	"sluice/server/report/counters"
	"sluice/tracing/metrics"
	"sluice/tracing/tracer"
)

// healthy returns three members with default settings. In 10 s the leader, m1, has served 100,000 writes of 2 ms.
func healthy() []Member {
	var members []Member
	for _, name := range []string{"m1", "m2", "m3"} {
		m := Member{Name: name, Settings: map[string]string{}, Meters: &counters.Counters{
			Seconds: 10, Gates: map[string]counters.Gate{}, Mailboxes: map[string]counters.Mailbox{"persist": {Timing: metrics.Timing{Count: 10_000}}},
			Stages: map[string]metrics.StageCounts{"persist": {Disk: metrics.Timing{Count: 10_000, Seconds: 2}, Items: 100_000, Bytes: 30e6}},
			CPU:    tracer.CPU{Wall: 10 * time.Second, Used: 5 * time.Second, Procs: 4},
		}}
		for s := range settings.All() {
			if s.Tunable && s.Type.Numeric() {
				m.Settings[s.Name] = s.Type.Format(s.DefaultNumber())
			}
		}
		members = append(members, m)
	}
	members[0].Leader, members[0].Meters.Writes = true, metrics.Timing{Count: 100_000, Seconds: 200}
	return members
}

// withVerdicts gives each member that has only mean times the verdicts that its survey would reach.
func withVerdicts(members []Member) []Member {
	c := newCluster(members)
	for _, m := range c.members {
		if m.Calls != nil || len(m.Meters.Blame) > 0 {
			continue
		}
		all, writes := m.Meters.Requests().Seconds, m.Meters.Writes
		disk := min(writes.Seconds, writes.Count*m.Meters.Sync()*(1+m.Meters.DiskBusy()))
		if m.Meters.DatabaseBehind() >= 2*significant {
			disk = writes.Seconds
		}
		verdict, seconds := "network "+c.leader, min(all-disk, writes.Count*c.quorumWait())
		if busiest, pressure := c.worst(cpuPressure); pressure >= 1 {
			_, why := busiest.Meters.CPU.Starved()
			verdict, seconds = why+" "+busiest.Name, all-disk
		}
		m.Meters.Blame = tally{"fsync " + m.Name: disk, verdict: seconds, "admission " + m.Name: all - disk - seconds}
	}
	return members
}

type change func(members []Member)

func set(name, value string) change {
	return func(members []Member) {
		for _, m := range members {
			m.Settings[name] = value
		}
	}
}

// hold makes requests spend a share of their time at a gate of the leader.
func hold(gate string, share float64) change {
	return func(m []Member) {
		m[0].Meters.Gates[gate] = counters.Gate{Held: 50_000, Closed: 10 * share, Wait: share * m[0].Meters.Writes.Seconds}
	}
}

func refuse(gate string, n float64) change {
	return func(m []Member) { m[0].Meters.Gates[gate] = counters.Gate{Refused: n} }
}

// slowDisks gives all members syncs of 20 ms, and writes a latency of 40 ms.
func slowDisks(members []Member) {
	for _, m := range members {
		m.Meters.Stages["persist"] = metrics.StageCounts{Disk: metrics.Timing{Count: 490, Seconds: 9.8}, Items: 16_000, Bytes: 5e6}
	}
	members[0].Meters.Writes = metrics.Timing{Count: 16_000, Seconds: 640}
}

func starve(m []Member) { m[1].Meters.CPU.RunQueue = 40 * time.Second }

type adviceCase struct {
	name    string
	changes []change
	want    string // the bottleneck, or name=value
	says    string
}

func settingCases() []adviceCase {
	tight := set("flight-bytes", "1KiB")
	return []adviceCase{
		{"tight limit that holds requests", []change{tight, hold("flight-bytes", 0.8)}, "flight-bytes=512KiB", "80%"},
		{"tight limit that holds nothing", []change{tight}, "clients", ""},
		{"tight limit that holds little", []change{tight, hold("flight-bytes", 0.03)}, "clients", ""},
		{"default that holds requests", []change{hold("flight-bytes", 0.8)}, "flight-bytes=2MiB", ""},
		{"default that has grown on a long link", []change{hold("flight-bytes", 0.8), func(m []Member) {
			m[0].Meters.Quorum = metrics.Timing{Count: 100, Seconds: 7}
		}}, "network", ""},
		{"limit at its maximum", []change{set("flight-bytes", "4GiB"), hold("flight-bytes", 0.8)}, "clients", ""},
		{"small batches saturate the disk", []change{slowDisks, tight, hold("flight-bytes", 0.8)},
			"flight-bytes=512KiB", ""},
		{"queue behind another gate", []change{
			tight, set("mailbox-propose", "1"), hold("flight-bytes", 0.8), hold("mailbox-propose", 0.9),
		}, "flight-bytes=512KiB", ""},
		{"no member is lowered", []change{tight, hold("flight-bytes", 0.8), func(m []Member) {
			m[2].Settings["flight-bytes"] = "8MiB"
		}}, "flight-bytes=8MiB", "as on m3"},
		{"batch limit of a mailbox", []change{set("batch-persist", "1"), func(m []Member) {
			m[1].Meters.Gates["batch-persist"] = counters.Gate{Held: 9000, Closed: 9, Wait: 10}
		}}, "batch-persist=0", "no limit"},
		{"batch limit that costs CPU", []change{set("batch-propose", "1"), starve, hold("batch-propose", 0.01),
			func(m []Member) {
				m[0].Meters.Stages["propose"] = metrics.StageCounts{Batches: metrics.Timing{Count: 100_000, Seconds: 1}, Items: 100_000}
			},
		}, "batch-propose=4096", "1.0 requests"},
		{"rejections", []change{set("waiting-max", "4"), refuse("waiting-max", 50_000)}, "waiting-max=0", "50000"},
		{"rare rejections", []change{set("waiting-max", "4"), refuse("waiting-max", 60)}, "clients", ""},
		{"admission rule", []change{refuse("share-bytes-per-second", 50_000)}, "admission-shares=", "relax"},
		{"prefix quota", []change{refuse("share-keys-max", 50_000)}, "admission-shares=", "share-keys-max"},
		{"expired leases without requests", []change{func(m []Member) {
			m[0].Meters.Writes, m[0].Meters.Gates["revoke-rate"] = metrics.Timing{}, counters.Gate{Held: 9000, Closed: 8, Wait: 32_000}
		}}, "revoke-rate=4000", "4000 expired leases"},
		{"slow disk without linger", []change{slowDisks, set("batch-persist-linger", "0s")},
			"batch-persist-linger=5ms", ""},
		{"tiny database commits", []change{set("backend-batch-limit", "1"), func(m []Member) {
			m[0].Meters.Stages["backend"] = metrics.StageCounts{Batches: metrics.Timing{Count: 5000, Seconds: 9}}
		}}, "backend-batch-limit=10000", "500 times"},
	}
}

// busy keeps a stage of the leader at work for a share of the time.
func busy(stage string, share float64) change {
	return func(m []Member) {
		s := m[0].Meters.Stages[stage]
		s.Batches = metrics.Timing{Count: 1000, Seconds: share * m[0].Meters.Seconds}
		m[0].Meters.Stages[stage] = s
	}
}

func mailboxCases() []adviceCase {
	persist, watch := set("mailbox-persist", "1"), set("mailbox-watch", "1")
	return []adviceCase{
		{"small mailbox in front of a slow disk", []change{slowDisks, persist, hold("mailbox-persist", 0.9)}, "disk", ""},
		{"small mailbox on a busy machine", []change{starve, persist, hold("mailbox-persist", 0.5)}, "cpu", ""},
		{"small mailbox of a working stage", []change{persist, hold("mailbox-persist", 0.5), busy("persist", 0.5)},
			"clients", ""},
		{"small watch mailbox of a saturated stage", []change{
			watch, starve, hold("mailbox-watch", 0.9), busy("watch", 0.95),
		}, "mailbox-watch=1024", "lets watchers lag"},
		{"small watch mailbox that is seldom full", []change{watch, starve, hold("mailbox-watch", 0.1)}, "cpu", ""},
		{"default mailbox of a saturated stage", []change{hold("mailbox-watch", 0.9), busy("watch", 0.95)},
			"cpu", "watch stage"},
		{"small mailbox that leaves its stage idle", []change{watch, hold("mailbox-watch", 0.6), busy("watch", 0.2)},
			"mailbox-watch=1024", ""},
	}
}

func tracingCases() []adviceCase {
	all, few := set(samplingRate, "1000000"), set(samplingRate, "10000")
	on := func(m []Member) { m[0].Tracing = true }
	rare := func(m []Member) { m[0].Meters.Writes.Count = 2000 }
	return []adviceCase{
		{"tracing beside other programs", []change{all, on, starve}, "cpu", "move other work"},
		{"tracing at saturation", []change{all, on, starve, ownLoad}, samplingRate + "=10000", "100% of the requests on m1"},
		{"tracing of few, expensive requests", []change{all, on, starve, ownLoad, rare}, "cpu", "Add cores"},
		{"tracing beside a slow disk", []change{all, on, slowDisks}, "disk", "100% of the requests on m1"},
		{"little tracing on a busy machine", []change{few, on, starve}, "cpu", ""},
		{"a sampling rate without tracing", []change{all, starve}, "cpu", ""},
	}
}

func resourceCases() []adviceCase {
	quorum := func(m []Member) { m[0].Meters.Quorum = metrics.Timing{Count: 10_000, Seconds: 15} }
	return []adviceCase{
		{"nothing saturated", nil, "clients", "20.0 in flight"},
		{"few requests", []change{func(m []Member) { m[0].Meters.Writes = metrics.Timing{Count: 20, Seconds: 1} }}, "idle", ""},
		{"slow disk", []change{slowDisks}, "disk", "20.0 ms"},
		{"default mailbox in front of a slow disk", []change{slowDisks, hold("mailbox-persist", 0.5)}, "disk", ""},
		{"slow disk on a busy machine", []change{slowDisks, starve}, "disk", ""},
		{"large writes saturate the disk", []change{slowDisks, set("flight-bytes", "400KiB"), hold("flight-bytes", 0.8),
			func(m []Member) {
				m[0].Meters.Stages["persist"] = metrics.StageCounts{Disk: metrics.Timing{Count: 490, Seconds: 9.8}, Bytes: 490 * 400e3}
			},
		}, "disk", ""},
		{"slow follower outside the quorum", []change{func(m []Member) {
			m[2].Meters.Stages["persist"] = metrics.StageCounts{Disk: metrics.Timing{Count: 490, Seconds: 9.8}}
		}}, "clients", ""},
		{"slow database writer", []change{hold("sealed-buffers", 0.6)}, "disk", "database writer"},
		{"starved member", []change{starve}, "cpu", "m2"},
		{"throttled member", []change{func(m []Member) { m[0].Meters.CPU.Throttled = 7 * time.Second }}, "cpu", "cgroup"},
		{"busy stage", []change{func(m []Member) {
			m[0].Meters.Stages["apply"] = metrics.StageCounts{Batches: metrics.Timing{Count: 1000, Seconds: 9}}
		}},
			"cpu", "apply"},
		{"slow peers", []change{quorum}, "network", ""},
		{"starved peers", []change{quorum, starve}, "cpu", ""},
		{"slow peers without meters", []change{quorum, func(m []Member) { m[1].Meters, m[2].Meters = nil, nil }},
			"network", "No measurements from m2, m3"},
		{"leader without meters", []change{starve, func(m []Member) { m[2].Meters, m[0].Meters = m[0].Meters, nil }},
			"cpu", "Not sure: the leader, m1, sends no measurements"},
		{"no meters at all", []change{func(m []Member) { m[0].Meters, m[1].Meters, m[2].Meters = nil, nil, nil }},
			"idle", ""},
		{"election", []change{hold("no-leader", 0.7)}, "leader", "Requests to m1 waited for a leader"},
	}
}

func TestAdvise(t *testing.T) {
	all := slices.Concat(settingCases(), mailboxCases(), tracingCases(), resourceCases(), rankingCases(), recordCases())
	for _, c := range all {
		members := healthy()
		for _, change := range c.changes {
			change(members)
		}
		a := advise(withVerdicts(members), true).WithCommand(nil)
		got, text := string(a.Bottleneck), a.Text()
		if a.Bottleneck == cause.Setting {
			got = a.Setting + "=" + a.Recommended
		}
		if got != c.want || !strings.Contains(strings.Join(strings.Fields(text), " "), c.says) {
			t.Errorf("%s: got %s, want %s and %q:\n%s", c.name, got, c.want, c.says, text)
		}
		if (a.Recommended != "") != (a.Command == "sluice tune "+got) {
			t.Errorf("%s: command %q", c.name, a.Command)
		}
		for line := range strings.SplitSeq(text, "\n") {
			if utf8.RuneCountInString(line) > 100 || strings.Contains(line, "NaN") {
				t.Errorf("%s: bad line %q", c.name, line)
			}
		}
	}
}

func TestClusterWithoutLeaderGetsNoSetting(t *testing.T) {
	members := healthy()
	hold("flight-bytes", 0.9)(members)
	if a := advise(members, false); a.Bottleneck != cause.Leader || a.Setting != "" {
		t.Errorf("%+v", a)
	}
}

func TestEveryLimitIsATunableSetting(t *testing.T) {
	for _, l := range limits {
		if s, found := settings.Lookup(l.setting); !found || !s.Tunable {
			t.Errorf("%s is not tunable", l.setting)
		}
	}
}

func TestCommandIsQuotedForTheShell(t *testing.T) {
	got := report.TuneCommand([]string{"--data-dir", "/my data/it's", "--endpoint", "[::1]:2379"}, "a=1")
	if want := `sluice tune --data-dir '/my data/it'\''s' --endpoint '[::1]:2379' a=1`; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestAFewSlowRequestsAreJudged(t *testing.T) {
	members := healthy()
	members[0].Meters.Writes = metrics.Timing{Count: 36, Seconds: 100}
	set("flight-bytes", "1KiB")(members)
	hold("flight-bytes", 0.9)(members)
	if a := advise(members, true); a.Setting != "flight-bytes" {
		t.Errorf("got %+v", a)
	}
}

func TestMembersWithTheSameDirectoryShareACommand(t *testing.T) {
	a := report.Advice{Setting: "a", Recommended: "1"}.WithSteps([]report.Location{
		{Name: "m1", DataDir: "/data"}, {Name: "m2", DataDir: "/my data"}, {Name: "m3", DataDir: "/data"},
	})
	text := strings.Join(strings.Fields(a.Text()), " ")
	for _, want := range []string{
		"of m1, m3, as root or the member's user: sluice tune --data-dir /data a=1",
		"of m2, as root or the member's user: sluice tune --data-dir '/my data' a=1",
	} {
		if !strings.Contains(text, want) {
			t.Errorf("no %q in:\n%s", want, a.Text())
		}
	}
}

func TestSaturatedDiskThatDelaysNoCallIsNamed(t *testing.T) {
	members := healthy()
	members[2].Meters.Stages["persist"] = metrics.StageCounts{Disk: metrics.Timing{Count: 16, Seconds: 9.6}, Items: 100_000, Bytes: 30e6}
	a := advise(members, true)
	if a.Bottleneck != cause.Clients || !strings.Contains(a.Headline, "The disk of m3 takes 600 ms") {
		t.Errorf("got %+v", a)
	}
}
