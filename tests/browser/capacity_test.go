//go:build long

package browser

import (
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/chromedp"

	"sluice/bench/process"
	"sluice/server/features/diagnosis/statuspage"
	"sluice/server/report"
	"sluice/tests/testkit/need"
	"sluice/tracing/metrics"
)

func TestPageExplainsAFullDatabase(t *testing.T) {
	if _, err := browser(); err != nil {
		need.SkipMissing(t, err)
	}
	c := cluster(t, func(c *process.Cluster) {
		for _, d := range c.Members {
			d.Extra = append(d.Extra, "--quota-backend-bytes=16MiB")
		}
	})
	b := open(t, c.Members[0].Client+"/")
	for location, deadline := "", time.Now().Add(30*time.Second); !strings.HasSuffix(location, statuspage.PagePath); {
		// This can fail while the browser follows the link.
		if err := chromedp.Run(b.ctx, chromedp.Location(&location)); time.Now().After(deadline) {
			t.Fatalf("/ does not lead to the page, but to %q: %v", location, err)
		}
		time.Sleep(50 * time.Millisecond)
	}
	awaitText(t, b, "#capacity", `(m\d\s+never\s+\d+ KiB\s+\d+ KiB\s+16 MiB\s+–\s+0 %\s*){3}`)
	awaitText(t, b, "#findings", `^The cluster is idle\.$`)
	b.faults() // the first response has status 404

	client, err := c.Members[0].Connect()
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = client.Close() }()
	for value := strings.Repeat("v", 200<<10); err == nil; {
		_, err = client.Put(t.Context(), "big", value)
	}
	if !strings.Contains(err.Error(), "database space exceeded") {
		t.Fatal(err)
	}
	awaitText(t, b, "#findings [data-kind=alarm]", `NOSPACE is raised for m\d[^]*Runbook[^]*compact[^]*alarm disarm`)
	awaitText(t, b, "#health [data-name=m1]", `rejects writes`)
	// The history names the alarm too, as an event and as an incident.
	awaitText(t, b, "#incidents", `NOSPACE`)
	const outsideTheHistory = `(count => count("main") - count("#chart-marks") - count("#incidents"))(
		part => document.querySelector(part).innerText.split("NOSPACE").length - 1)`
	if eval[int](t, b, outsideTheHistory) != 1 {
		t.Errorf("the alarm is not listed once: %s", text(t, b, "main"))
	}
	b.as(t, look{"pipeline-full", 1440, 1000, false, "light"})
	b.as(t, look{"pipeline-full-phone", 390, 844, true, "dark"})
	for _, fault := range b.faults() {
		t.Error(fault)
	}
	runbook := eval[string](t, b, `document.querySelector("#findings [data-kind=alarm] a").href`)
	if err := chromedp.Run(b.ctx, chromedp.Navigate(runbook)); err != nil {
		t.Fatal(err)
	}
	awaitText(t, b, ":target", `^NOSPACE$`)
	b.picture(t, "runbook")
}

func TestMemberNamesStayText(t *testing.T) {
	const name = `<img src=x><b>m`
	p := statuspage.New(statuspage.Config{
		Metrics: metrics.New(false), Cluster: 1, Self: 2,
		Members:  func() []statuspage.Known { return []statuspage.Known{{ID: 2, Name: name, ClientURL: name}} },
		Standing: func() (leader, term uint64) { return 2, 3 },
		State: func() *report.Figures {
			return &report.Figures{AlarmMembers: []report.Alarm{{Type: "NOSPACE", Member: "2"}}}
		},
	})
	front := httptest.NewServer(p.Handler())
	defer front.Close()
	b := open(t, front.URL+statuspage.PagePath)
	for _, selector := range []string{"#findings", "#findings pre", "#capacity", "#cluster"} {
		awaitText(t, b, selector, name)
	}
	if n := eval[int](t, b, `document.querySelectorAll("img").length`); n != 0 {
		t.Errorf("the name has made %d images", n)
	}
}
