package browser

import (
	"net/http/httptest"
	"testing"

	"sluice/server/features/diagnosis/statuspage"
	"sluice/server/report"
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
