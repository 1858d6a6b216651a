//go:build long

package browser

import (
	"testing"
)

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
