//go:build long

package browser

import (
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"sluice/server/features/diagnosis/statuspage"
	"sluice/server/report"
	"sluice/tracing/metrics"
	"sluice/tracing/tracer"
)

// records are the verdicts on requests that four different faults have made slow.
func records(at time.Time) []tracer.Record {
	const ms = time.Millisecond
	record := func(ago time.Duration, method, blame, where string, parts ...tracer.Part) tracer.Record {
		r := tracer.Record{
			At: at.Add(-ago), Method: "/etcdserverpb.KV/" + method, Member: "m2", Client: "10.0.0.7:50112", Code: "OK",
			Trace: "0af7651916cd43dd8448eb211c80319c", Term: 3, Index: 48211, Revision: 40112, Bytes: 412,
			Blame: blame, Where: where,
		}
		for _, p := range parts {
			p.Start = r.Took
			r.Took += p.Took
			r.Parts = append(r.Parts, p)
		}
		return r
	}
	part := func(name string, took time.Duration) tracer.Part { return tracer.Part{Name: name, Took: took} }
	return []tracer.Record{
		record(time.Second, "Put", "fsync", "m1", part("receive", ms/5), tracer.Part{Name: "queue", Took: ms, Depth: 12},
			part("propose", ms/4), part("forward", 2*ms), part("replicate", ms/2), part("write", ms/3),
			tracer.Part{Name: "fsync", Took: 203 * ms, Count: 14}, part("commit", ms), part("apply", ms/2), part("reply", ms/5)),
		record(4*time.Second, "Txn", "network", "m3", part("receive", ms/5), part("queue", ms), part("forward", 2*ms),
			part("fsync", 4*ms), part("quorum", 210*ms), part("apply", ms), part("reply", ms/5)),
		record(9*time.Second, "Put", "apply", "m2", part("queue", ms), part("fsync", 5*ms), part("quorum", 3*ms),
			part("commit", 30*ms), part("apply", 205*ms), part("reply", ms)),
		record(20*time.Second, "Range", "barrier", "m2", part("receive", ms/5), part("barrier", 140*ms), part("catchup", 12*ms),
			part("read", ms), part("reply", 3*ms)),
	}
}

// Slow requests are waterfalls: each part is as wide as it has taken, and the one to blame is named and marked. They
// open by the keyboard, and stay open when new figures come.
func TestSlowRequests(t *testing.T) {
	metrics := metrics.New(false)
	at := time.Now()
	p := statuspage.New(statuspage.Config{
		Metrics: metrics, Cluster: 1, Self: 2, Members: func() []statuspage.Known { return []statuspage.Known{{ID: 2, Name: "m2"}} },
		Standing: func() (leader, term uint64) { return 2, 3 },
		State: func() *report.Figures {
			return &report.Figures{Raft: report.Raft{State: "leader", Term: 3}, Slow: records(at)}
		},
	})
	front := httptest.NewServer(p.Handler())
	defer front.Close()
	b := open(t, front.URL+statuspage.PagePath+"#requests")
	mustAwait(t, b, `document.querySelectorAll("#slow > li").length === 4`)
	for i, blame := range []string{"fsync", "network", "apply", "barrier"} {
		if got := eval[[]string](t, b, `[...document.querySelectorAll("#slow > li")].map((e) => e.dataset.blame)`)[i]; got != blame {
			t.Errorf("request %d blames %q, want %q", i, got, blame)
		}
	}
	if got := text(t, b, "#slow .blame"); got != "fsync on m1" {
		t.Errorf("the verdict reads %q", got)
	}
	colours := eval[[]string](t, b,
		`[...document.querySelectorAll("#slow-legend i")].map((i) => getComputedStyle(i).background)`)
	if distinct := slices.Compact(slices.Sorted(slices.Values(colours))); len(distinct) != len(colours) ||
		!strings.Contains(text(t, b, "#slow-legend"), "stripes") {
		t.Errorf("the legend repeats a colour or lacks the stripes: %q", colours)
	}
	share := eval[float64](t, b, `(() => { const fall = document.querySelector("#slow .fall"), bad = fall.querySelector("[data-guilty=true]");
		return bad.getBoundingClientRect().width / fall.getBoundingClientRect().width; })()`)
	if share < 0.9 || share > 1 {
		t.Errorf("the guilty part takes %.2f of the width, and more than 0.9 of the time", share)
	}
	eval[bool](t, b, `(document.querySelector("#slow summary").focus(), document.activeElement.click(), true)`)
	mustAwait(t, b, `document.querySelector("#slow details").open && document.querySelectorAll("#slow details[open] .parts tbody tr").length === 10`)
	mustAwait(t, b, `performance.getEntriesByType("resource").length > 3`) // figures have come since
	if !eval[bool](t, b, `document.querySelector("#slow details").open`) {
		t.Error("an open request was closed by new figures")
	}
	b.as(t, look{"pipeline-slow", 1200, 900, false, "dark"})
	b.as(t, look{"pipeline-slow-phone", 390, 844, true, "light"})
	for _, fault := range b.faults() {
		if !strings.HasPrefix(fault, "404 for "+front.URL+"/") { // this server has only the pipeline
			t.Error(fault)
		}
	}
}
