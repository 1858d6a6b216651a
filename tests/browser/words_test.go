//go:build long

package browser

import (
	"fmt"
	"testing"
	"time"

	format "sluice/internal/text"
	"sluice/tests/testkit"
)

func TestPageSpellsDurationsAsTheCommandsDo(t *testing.T) {
	b := pausedPage(t)
	for _, unit := range []time.Duration{time.Microsecond, time.Millisecond, time.Second, time.Minute, time.Hour} {
		for _, n := range []float64{0, 1, 1.05, 1.25, 1.75, 2.98, 9.96, 10.5, 11.5, 59.9, 179, 999} {
			d := time.Duration(n * float64(unit)).Truncate(time.Microsecond)
			if got := eval[string](t, b, fmt.Sprint("duration(", d.Microseconds(), ")")); got != format.Duration(d) {
				t.Errorf("%v is %q on the page, and %q in Go", d, got, format.Duration(d))
			}
		}
	}
}

func TestTermsAreExplainedWhereTheyStand(t *testing.T) {
	b := slowPage(t)
	awaitText(t, b, "#map-panel", `\d requests a second[^]*mailboxes \(input queues\)[^]*median[^]*no record`)
	b.view(t, "pipeline")
	awaitText(t, b, "[data-view=pipeline]", `mailboxes, which are queues[^]*A gate is a limit`)
	b.view(t, "requests")
	eval[bool](t, b, `figures.slow[0].parts[0].name = "barrier"; show(cluster), true`)
	awaitText(t, b, "#slow-legend", `barrier: the leader confirms a read`)
	check(t, b, "the count of slow requests is dimmed with the other figures",
		`showOld("a test"), getComputedStyle(byID("slow-count")).opacity < 1`)
}

func TestPausedPageFillsAViewThatItHasNotShownYet(t *testing.T) {
	needBrowser(t)
	d := testkit.StartMember(t)
	b := open(t, d.Client+"/pipeline")
	awaitText(t, b, "#pulse", `^live$`)
	click(t, b, "#pause")
	b.view(t, "requests")
	awaitText(t, b, "#clients", `Host|No client has made a request`)
	awaitText(t, b, "#slow-none", `since the members started \(\S+ [\d.]+ (s|min) ago\)`)
}
