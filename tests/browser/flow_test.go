//go:build long

package browser

import (
	"context"
	"testing"
	"time"

	"sluice/tests/testkit"
	"sluice/tests/testkit/need"
)

// firstScreen checks that the picture and its longest step need no scrolling, on a desktop and on a phone.
func firstScreen(t *testing.T, b *tab, name string) {
	t.Helper()
	for _, l := range []look{{name + "-phone", 390, 844, true, "light"}, {name, 1280, 800, false, "light"}} {
		b.as(t, l)
		mustAwait(t, b, `["#map", "#steps"].every((s) => {
			const box = document.querySelector(s).getBoundingClientRect();
			return box.width > 300 && box.top < innerHeight;
		})`)
	}
}

func TestFlowShowsWhereTheTimeGoes(t *testing.T) {
	if _, err := browser(); err != nil {
		need.SkipMissing(t, err)
	}
	l := &lab{Cluster: testkit.Describe(t, testkit.Spec{Size: 3, Links: true})}
	l.first, l.last = l.Members[0], l.Members[2]
	delays := []func(time.Duration){l.first.ControlSyncs(), l.Members[1].ControlSyncs(), l.last.ControlSyncs()}
	testkit.Check(t, l.Start(t.Context()))
	for _, d := range l.Members {
		id, err := l.ID(t.Context(), d)
		testkit.Check(t, err)
		l.Links.Name(id, d.Name)
	}
	l.lead(t, l.first)
	b := open(t, l.last.Client+"/pipeline")
	awaitText(t, b, "#findings", `^The cluster is idle\.$`)
	awaitText(t, b, "#steps-note", `^No request has finished`)
	firstScreen(t, b, "flow-idle")

	l.Links.SetRoundTrip(60 * time.Millisecond)
	client := testkit.Connect(t, l.last)
	for range 4 {
		t.Cleanup(every(time.Millisecond, func(ctx context.Context) { _, _ = client.Put(ctx, "load", "v") }))
	}
	awaitLongest(t, b, "peer", `^(forward|quorum)\s+m3 waits`)
	awaitText(t, b, "#slow-count", `^([3-9]\d|\d{3}) slow$`) // more than a member lists
	firstScreen(t, b, "flow-link")

	l.Links.SetRoundTrip(0)
	for _, delay := range delays {
		delay(400 * time.Millisecond)
	}
	mustAwait(t, b, `document.querySelector("#map [data-stage=persist]").dataset.level !== "ok"`)
	awaitLongest(t, b, "persist", `^fsync\s+on m3`)
	mustAwait(t, b, `document.querySelector("#chart .band:is([data-kind=warn], [data-kind=bad])") !== null`)
	firstScreen(t, b, "flow-disk")

	for _, delay := range delays {
		delay(0)
	}
	l.first.Kill()
	mustAwait(t, b, `/m[23] became the leader in term \d+, because m1 had stopped/.test(document.querySelector("#chart").textContent)`)
	awaitText(t, b, "#steps-note", `Calls to m1 are not counted`)
	awaitText(t, b, "#slow-count", `\+ slow$`)
	firstScreen(t, b, "flow-election")
	for _, fault := range b.faults() {
		t.Error(fault)
	}
}
