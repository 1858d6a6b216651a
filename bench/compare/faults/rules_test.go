package faults

import (
	"slices"
	"strings"
	"testing"
	"time"
)

func rowNamed(t *testing.T, name string) Row {
	t.Helper()
	i := slices.IndexFunc(Rows(), func(r Row) bool { return r.Name == name })
	if i < 0 {
		t.Fatalf("no row is named %s", name)
	}
	return Rows()[i]
}

// outcome has the figures of one run on each side.
type outcome struct{ sluice, etcd, baseline, untraced Result }

func healthyOutcome() *outcome {
	r := Result{
		runs: 1, faulty: 10 * time.Second, elapsed: 10 * time.Second, acknowledged: 1000,
		peakBytes: 20 << 20, peerBytes: 5e6,
	}
	setMedian(&r, 5)
	return &outcome{r, r, r, r}
}

func setMedian(r *Result, ms time.Duration) {
	r.paths[viaHealthy].latencies = []time.Duration{time.Second, ms * time.Millisecond, 0}
}

func (o *outcome) compare(r Row) Comparison {
	return Comparison{
		Row: r, results: map[Side]Result{Sluice: o.sluice, Etcd: o.etcd, Baseline: o.baseline, Untraced: o.untraced},
	}
}

func (o *outcome) fail(p path, onSluice, onEtcd int) {
	o.sluice.paths[p].failed, o.etcd.paths[p].failed = onSluice, onEtcd
}

func (o *outcome) medians(onSluice, onEtcd time.Duration) {
	setMedian(&o.sluice, onSluice)
	setMedian(&o.etcd, onEtcd)
}

// ruleCase changes a healthy outcome. It expects one finding that starts with want, or none if that is empty.
type ruleCase struct {
	row, want string
	change    func(*outcome)
}

func checkRules(t *testing.T, cases []ruleCase) {
	t.Helper()
	for i, c := range cases {
		o := healthyOutcome()
		if slices.Contains([]string{"leader-stutters", "leader-distant", "leader-link-narrow"}, c.row) {
			o.sluice.elections = []time.Duration{handoverMax}
		}
		c.change(o)
		got := o.compare(rowNamed(t, c.row)).Findings()
		if c.want == "" && len(got) > 0 || c.want != "" && (len(got) != 1 || !strings.HasPrefix(got[0], c.want)) {
			t.Errorf("case %d, %s: got %q, want %q", i, c.row, got, c.want)
		}
	}
}

func TestHealthyFiguresPassEveryRow(t *testing.T) {
	for _, r := range Rows() {
		checkRules(t, []ruleCase{{r.Name, "", func(*outcome) {}}})
	}
}

func TestSlowLeaderMustCostAQuarterOfEtcds(t *testing.T) {
	checkRules(t, []ruleCase{
		{"leader-distant", "", func(o *outcome) { o.medians(50, 200) }},
		{"leader-distant", "slow leader", func(o *outcome) { o.medians(51, 200) }},
	})
}

func TestOnlyASlowLeaderChangesAndOnlyOnce(t *testing.T) {
	after := func(elections ...time.Duration) func(*outcome) {
		return func(o *outcome) { o.sluice.elections = elections }
	}
	checkRules(t, []ruleCase{
		{"leader-distant", "handover", after()},
		{"leader-distant", "handover", after(handoverMax + 1)},
		{"leader-distant", "handover", after(time.Second, 2*time.Second)},
		{"leader-distant", "handover", func(o *outcome) {
			o.sluice.runs, o.sluice.sameLeader, o.sluice.elections = 2, 1, []time.Duration{1, 2}
		}},
		{"all-distant", "changes of leader", after(time.Second)},
		{"long/cpu-limit", "changes of leader", after(time.Minute)},
	})
}

func TestOnlyNewTermsDuringTheFaultAreElections(t *testing.T) {
	var seen terms
	began := time.Now()
	for second, term := range []uint64{2, 3, 3, 5, 3, 5, 6} {
		seen.observe(term, began.Add(time.Duration(second)*time.Second))
	}
	got := seen.during(window{start: began.Add(2 * time.Second), repaired: began.Add(5 * time.Second)})
	if !slices.Equal(got, []time.Duration{time.Second}) {
		t.Errorf("got %v, want one after a second", got)
	}
}

func TestDamageIsAFindingWhateverEtcdDoes(t *testing.T) {
	const name = "follower-killed"
	checkRules(t, []ruleCase{
		{name, "acknowledged puts lost", func(o *outcome) { o.sluice.lost, o.etcd.lost = 1, 1 }},
		{name, "puts applied twice", func(o *outcome) { o.sluice.appliedTwice, o.etcd.appliedTwice = 1, 1 }},
		{name, "watches", func(o *outcome) { o.sluice.brokenWatches, o.etcd.brokenWatches = 1, 1 }},
		{name, "m1 exited", func(o *outcome) { o.sluice.crashes = []string{"m1 exited"} }},
		{name, "", func(o *outcome) { o.sluice.failedButApplied = 1 }},
	})
}

func TestGeneralRulesFindCostsJustAboveTheirThresholds(t *testing.T) {
	const name = "follower-killed"
	checkRules(t, []ruleCase{
		{name, "", func(o *outcome) { o.sluice.peakBytes = 256 << 20 }},
		{name, "memory", func(o *outcome) { o.sluice.peakBytes = 257 << 20 }},
		{name, "", func(o *outcome) { o.sluice.peerBytes = 25e6 }},
		{name, "peer traffic", func(o *outcome) { o.sluice.peerBytes = 26e6 }},
		{name, "", func(o *outcome) { o.sluice.peerBytes, o.sluice.elapsed = 26e6, 30*time.Second }},
		{name, "", func(o *outcome) { o.sluice.healingBytes = 40e6 }},
		{name, "healing", func(o *outcome) { o.sluice.healingBytes = 41e6 }},
		{name, "", func(o *outcome) { o.sluice.healingBytes, o.sluice.acknowledged = 90e6, 30_000 }},
		{name, "healing", func(o *outcome) { o.sluice.healingBytes, o.sluice.acknowledged = 95e6, 30_000 }},
		{name, "", func(o *outcome) { o.medians(104, 70) }},
		{name, "latency", func(o *outcome) { o.medians(106, 70) }},
		{name, "", func(o *outcome) { o.medians(20, 5) }},
		{name, "", func(o *outcome) { o.sluice.acknowledged = 850 }},
		{name, "throughput", func(o *outcome) { o.sluice.acknowledged = 840 }},
		{name, "", func(o *outcome) { o.fail(viaHealthy, 60, 10) }},
		{name, "failed calls via healthy", func(o *outcome) { o.fail(viaHealthy, 61, 10) }},
		{name, "runs in which", func(o *outcome) { o.sluice.unrecovered = 1 }},
		{name, "", func(o *outcome) { o.sluice.unrecovered, o.etcd.unrecovered = 1, 1 }},
		{name, "leases", func(o *outcome) { o.sluice.lostLeases = 1 }},
		{name, "", func(o *outcome) { o.sluice.lostLeases, o.etcd.lostLeases = 1, 1 }},
	})
}

func TestRowsHaveTheirOwnRequirements(t *testing.T) {
	checkRules(t, []ruleCase{
		{"rolling-restart", "failed calls", func(o *outcome) { o.fail(viaFaulty, 1, 100) }},
		{"rolling-restart", "", func(o *outcome) { o.sluice.stops = []time.Duration{990 * time.Millisecond} }},
		{"rolling-restart", "stops", func(o *outcome) { o.sluice.stops = []time.Duration{0, time.Second} }},
		{"leader-pauses", "failed calls", func(o *outcome) { o.fail(viaAll, 1, 100) }},
		{"leader-killed", "", func(o *outcome) { o.fail(viaFaulty, 400, 0) }},
		{"leader-killed", "failed calls via healthy", func(o *outcome) { o.fail(viaHealthy, 1, 70) }},
		{"leader-vanishes", "failed calls via healthy", func(o *outcome) { o.fail(viaHealthy, 1, 70) }},
		{"leader-hears-no-peer", "failed calls via healthy", func(o *outcome) { o.fail(viaHealthy, 1, 70) }},
		{"leader-disk-stalls", "", func(o *outcome) { o.fail(viaFaulty, 220, 2200) }},
		{"leader-disk-stalls", "failed calls", func(o *outcome) { o.fail(viaFaulty, 221, 2200) }},
		{"follower-removed", "", func(o *outcome) { o.fail(viaAll, 2, 2) }},
		{"follower-removed", "failed calls with all", func(o *outcome) { o.fail(viaAll, 3, 2) }},
	})
}

func TestRulesSkipASideThatDidNotRun(t *testing.T) {
	for _, name := range []string{"leader-disk-stalls", "follower-removed"} {
		checkRules(t, []ruleCase{{name, "", func(o *outcome) {
			o.fail(viaHealthy, 500, 0)
			o.fail(viaAll, 500, 0)
			o.medians(900, 0)
			*o = outcome{sluice: o.sluice}
		}}})
	}
}

func TestOneBadRunAmongManyIsAFinding(t *testing.T) {
	c := Comparison{Row: rowNamed(t, "leader-pauses"), results: map[Side]Result{}}
	bad := healthyOutcome().sluice
	bad.peakBytes, bad.appliedTwice, bad.paths[viaAll].failed = 300<<20, 1, 1
	for _, r := range []Result{healthyOutcome().sluice, bad, healthyOutcome().sluice} {
		c.add(Sluice, r, nil)
	}
	if len(c.Findings()) != 3 {
		t.Errorf("got %q, want findings about the put, the memory and the call", c.Findings())
	}
}
