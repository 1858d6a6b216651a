//go:build long

package browser

import (
	"testing"

	"sluice/tests/testkit"
)

func TestChosenIncidentGivesFeedbackOnAPhoneAndOutlastsAnOutage(t *testing.T) {
	b, d, _ := storedPage(t)
	click(t, b, `#ranges [data-range="168h"]`)
	awaitText(t, b, "#incidents", `The old one`)
	b.as(t, look{"past-phone-before", 360, 640, true, "light"})
	testkit.Check(t, d.Stop())
	mustAwait(t, b, `byID("main").dataset.figures === "old"`)
	check(t, b, "the choice shows at once", `var button = document.querySelector("#incidents [data-kind=warn] button");
		button.focus(); button.click();
		var bar = byID("chosen").getBoundingClientRect();
		scrollY > 0 && bar.top >= 0 && bar.bottom < innerHeight && /Loading/.test(byID("chosen").innerText) &&
			button.parentNode.ariaCurrent === "true"`)
	check(t, b, "a new incident leaves the focus", `var { minute } = button.dataset, list = past.history.incidents;
		list.push({ ...list[0], from: new Date().toISOString(), worst: new Date().toISOString() }); showHistory();
		document.activeElement === button && button.dataset.minute === minute`)
	click(t, b, `#ranges [data-range="168h"]`)
	awaitText(t, b, "#chosen-text", `the connection failed`)
	awaitText(t, b, "#history-note", `the connection failed`)

	testkit.Check(t, d.Start(t.Context()))
	awaitText(t, b, "#minute-verdict", `^The old one`)
	awaitText(t, b, "#history-note", `^$`)
	b.as(t, look{"past-phone", 360, 640, true, "light"})
}

func TestRolesOfClientsAndUndoCommandsAreShownAsText(t *testing.T) {
	b := pausedPage(t)
	eval[bool](t, b, `var at = new Date(clock).toISOString(), client = "<img>";
		var events = [{ at, kind: "deletion", text: "<img> deleted keys.", command: "sluice revert --prefix '<img>'" }];
		var incidents = [{ role: "writer" }, { role: "affected" }, { role: "writer", blamed: true }, {}].map((who, i) =>
			({ from: new Date(clock - 60000 * i).toISOString(), to: at, worst: at, level: "warn", text: "", client, ...who }));
		query = async (path) => path.includes("since") ? { step_s: 60, points: [], events, incidents }
			: { at, judged_at: at, seen_by: "m1", members: [], findings: [], top: {}, trouble: incidents[1], events };
		chooseRange("24h"), true`)
	awaitText(t, b, "#incidents",
		`Heaviest client: <img>[^]*Caused by <img>[^]*Affected client: <img>[^]*Most bytes written by <img>`)
	click(t, b, "#incidents button")
	awaitText(t, b, "#minute-calls", `Affected client: <img>`)
	for _, list := range []string{"#chart-marks", "#minute-events"} {
		awaitText(t, b, list+" .command", `^sluice revert --prefix '<img>'$`)
	}
	check(t, b, "no text became an element", `document.querySelector("img") === null`)
}
