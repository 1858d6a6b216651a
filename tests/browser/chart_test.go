package browser

import (
	"net/http/httptest"
	"testing"

	"sluice/server/diagnosis/report"
	"sluice/server/diagnosis/statuspage"
	"sluice/tracing/metrics"
)

// pausedPage opens the page of an idle member and pauses it, so that a test can give it figures.
func pausedPage(t *testing.T) *tab {
	t.Helper()
	front := httptest.NewServer(statuspage.New(statuspage.Config{
		Metrics: metrics.New(false), Self: 1,
		Members:  func() []statuspage.Known { return []statuspage.Known{{ID: 1, Name: "m1"}} },
		Standing: func() (leader, term uint64) { return 1, 3 },
		State:    func() *report.Figures { return &report.Figures{} },
	}).Handler())
	t.Cleanup(front.Close)
	b := open(t, front.URL+statuspage.PagePath)
	awaitText(t, b, "#findings", `^The cluster is idle\.$`)
	eval[bool](t, b, `byID("pause").click();
		var cluster = state.last.cluster, figures = cluster.members[0].figures, clock = timeline.now;
		function poll(bucket, calls) { // a second later
			cluster = structuredClone(cluster);
			figures = cluster.members[0].figures;
			figures.latencies[bucket] += calls;
			updateChart(cluster, clock += 1000);
		}
		true`)
	return b
}

func TestChartKeepsABoundedHistoryOfAllCalls(t *testing.T) {
	b := pausedPage(t)
	check := func(what, script, want string) {
		t.Helper()
		if got := eval[string](t, b, script); got != want {
			t.Errorf("%s: got %q, want %q", what, got, want)
		}
	}
	const latest = `byID("chart-p50").textContent + ", " + byID("chart-p99").textContent`
	check("calls of 8 to 16 ms", `poll(14, 100);`+latest, "~12 ms, ~16 ms")
	check("earlier calls do not count", `poll(17, 100);`+latest, "~98 ms, ~130 ms")
	check("a second without calls", `poll(17, 0);`+latest, "–, –")
	check("a restarted member", `cluster = structuredClone(cluster);
		cluster.members[0].figures.latencies.fill(0); poll(11, 100);`+latest, "~1.5 ms, ~2 ms")
	check("the line has a gap", `String(document.querySelector("#chart .p99").getAttribute("d").match(/M/g))`, "M,M")
	check("only the last minutes are kept", `for (let i = 0; i < 1000; i++) poll(11, 1); String(timeline.live.length)`, "300")
	check("the history comes before them", `const at = new Date(clock - clock % 60000 - 20 * 60000).toISOString();
		past.history = { step_s: 60, points: [{ at, p50_us: 1, p99_us: 2 }], events: [{ at, kind: "job", text: "Done." }] };
		poll(11, 1); String([timeline.from === Date.parse(at), document.querySelectorAll("#chart .mark").length])`, "true,1")
}

func TestBannerFoldsOnlyFurtherDelays(t *testing.T) {
	b := pausedPage(t)
	eval[bool](t, b, `cluster.notices = [{ kind: "notice", level: "warn", text: "Founded." }];
		cluster.findings = ["slow", "slow", "quota", "slow"].map((kind, i) => ({ kind, level: "warn", text: kind + i }));
		cluster.calls = { text: "", record: { groups: [{ outcome: "slow", n: 21050 }, { outcome: "judged", n: 100 }] } };
		show(cluster), true`)
	awaitText(t, b, "#verdict", `slow0\s+quota2\s+2 more delays$`)
	awaitText(t, b, "#notices", `^Founded\.$`)
	awaitText(t, b, "#slow-count", `^21,050 slow$`)
}

func TestAdviceThatRepeatsAFindingIsShownForUncountedCalls(t *testing.T) {
	b := pausedPage(t)
	const hidden = `; show(cluster); byID("advice").hidden`
	if !eval[bool](t, b, `cluster.advice = { finding: "down", evidence: [] };
		cluster.calls = { text: "Calls to m3 are not counted.", record: {} }`+hidden) {
		t.Error("the advice only repeats a finding, but is shown")
	}
	if eval[bool](t, b, `cluster.calls.partial = true`+hidden) {
		t.Error("the page does not say that calls are missing")
	}
	awaitText(t, b, "#advice-summary", `^Calls to m3 are not counted\.$`)
}

func TestAdviceLinksToTheSlowestTraceIfItCan(t *testing.T) {
	b := pausedPage(t)
	const link = `; show(cluster); byID("advice-trace-id").href`
	if got := eval[string](t, b, `cluster.advice.slowest_trace =
		{ id: "aa", seconds: 0.25, member: "m1", url: "http://127.0.0.1:16686/trace/aa" }`+link); got == "" {
		t.Error("the trace is no link")
	}
	if got := eval[string](t, b, `delete cluster.advice.slowest_trace.url`+link); got != "" {
		t.Errorf("a trace without a URL links to %q", got)
	}
	awaitText(t, b, "#advice-trace", `^Slowest trace \(250 ms on m1\): aa$`)
}
