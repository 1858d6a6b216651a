package browser

import (
	"context"
	"fmt"
	"path"
	"slices"
	"strings"
	"testing"
	"time"

	"sluice/internal/calls"
	"sluice/tests/testkit"
	"sluice/tests/testkit/jaeger"
	"sluice/tests/testkit/need"
)

func needBrowser(t *testing.T) {
	t.Helper()
	if _, err := browser(); err != nil {
		need.SkipMissing(t, err)
	}
}

func click(t *testing.T, b *tab, selector string) {
	t.Helper()
	mustAwait(t, b, fmt.Sprintf(`document.querySelector(%q) !== null`, selector))
	eval[bool](t, b, fmt.Sprintf(`document.querySelector(%q).click(), true`, selector))
}

func TestChosenMinuteShowsItsFlowAdviceAndTracesInJaeger(t *testing.T) {
	needBrowser(t)
	program, err := jaeger.Program()
	if err != nil {
		need.SkipMissing(t, err)
	}
	traces, err := jaeger.Start(t.Context(), program)
	testkit.Check(t, err)
	t.Cleanup(traces.Kill)
	c := testkit.Describe(t, testkit.Spec{
		Flags: []string{"--enable-distributed-tracing", "--distributed-tracing-address=" + traces.Collector},
	})
	c.SetEnv([]string{"OTEL_RESOURCE_ATTRIBUTES=" + calls.JaegerAttribute + "=" + traces.Query})
	d := c.Members[0]
	delaySyncs := d.ControlSyncs()
	testkit.Check(t, c.Start(t.Context()))
	client := testkit.Connect(t, d)
	delaySyncs(200 * time.Millisecond)
	for range 25 {
		_, err := client.Put(t.Context(), "<b>app</b>/k", "v")
		testkit.Check(t, err)
	}
	delaySyncs(0)
	testkit.Check(t, d.Stop())
	testkit.Check(t, d.Start(t.Context()))

	b := open(t, d.Client+"/pipeline")
	awaitText(t, b, "#incidents", `disk of m1`)
	mustAwait(t, b, `document.querySelector("#chart .band:is([data-kind=warn], [data-kind=bad])") !== null &&
		document.querySelectorAll("#chart .mark[data-kind=start]").length === 2`)
	awaitText(t, b, "#advice-summary", `^Nothing is slow`)
	click(t, b, "#incidents button")
	awaitText(t, b, "#advice-summary", `disk of m1`)
	awaitLongest(t, b, "persist", `^fsync\s+on m1`)
	awaitText(t, b, "#minute-top", `<b>app</b>/`)
	b.as(t, look{"history-phone", 375, 844, true, "light"})
	b.as(t, look{"history", 1280, 800, false, "light"})
	click(t, b, "#minute-slow summary")
	link := eval[string](t, b, `document.querySelector("#minute-slow details[open] a").href`)
	if !strings.HasPrefix(link, traces.Query+"/trace/") {
		t.Errorf("the request links to %s", link)
	}
	testkit.Wait{Limit: waitTimeout, Pause: 100 * time.Millisecond}.Until(t, func(ctx context.Context) error {
		spans, err := traces.Details(ctx, path.Base(link))
		if err == nil && !slices.ContainsFunc(spans, func(s jaeger.Details) bool { return s.Name == "fsync" }) {
			err = fmt.Errorf("the trace has %d spans, and no fsync", len(spans))
		}
		return err
	})
	click(t, b, "#present")
	awaitText(t, b, "#advice-summary", `^Nothing is slow`)

	click(t, b, `#ranges [data-range="168h"]`)
	mustAwait(t, b, `Date.parse(past.history.to) - Date.parse(past.history.from) >= 7 * 86400e3`)
	eval[bool](t, b, `byID("chart").dispatchEvent(new MouseEvent("click", { clientX: 0 }))`)
	awaitText(t, b, "#chosen-text", `^The past minute of .* As m1 saw it`)
	for _, fault := range b.faults() {
		t.Error(fault)
	}
}
