package browser

import (
	"syscall"
	"testing"

	"sluice/tests/testkit"
)

func TestMemberThatDoesNotRespondHasNoFiguresInAnyView(t *testing.T) {
	needBrowser(t)
	c := cluster(t, nil)
	last := c.Members[2]
	client := testkit.Connect(t, last)
	client.Watch(t.Context(), "k")
	b := open(t, c.Members[0].Client+"/pipeline#requests")
	click(t, b, "#idle")
	const views = `["#watch", "#memory", "#gates", "#capacity"].filter((s) => /m3/.test(document.querySelector(s).textContent))`
	mustAwait(t, b, views+`.length === 4 && /writes/.test(document.querySelector("th[data-member=m3]").textContent)`)
	awaitText(t, b, "#clients", `watchers[^]*\sk\s.*\s1\s`)
	testkit.Check(t, last.Signal(syscall.SIGSTOP))
	mustAwait(t, b, `document.querySelector("th[data-member=m3] .tag[data-kind=late]") !== null`)
	if stale := eval[[]string](t, b, views); len(stale) > 0 ||
		eval[bool](t, b, `/writes/.test(document.querySelector("th[data-member=m3]").textContent)`) {
		t.Errorf("m3 still has figures in its heading, or in %q", stale)
	}
	awaitText(t, b, "#clients-note", `clients of m3 are not counted`)
}

// slowPage is pausedPage with a function that adds slow requests to a member with a long name.
func slowPage(t *testing.T) *tab {
	t.Helper()
	b := pausedPage(t)
	eval[bool](t, b, `var serial = 0;
		cluster.members[0].name = "control-plane-1";
		function slow(n) {
			for (let i = 0; i < n; i++) figures.slow = [{
				at: new Date(clock + 1000 * ++serial).toISOString(), method: "/etcdserverpb.KV/DeleteRange", took_ns: 2e8,
				member: "control-plane-1", client: "10.0.0.1:" + serial, blame: "fsync", where: "control-plane-2",
				parts: [{ name: "fsync", start_ns: 0, took_ns: 2e8 }],
			}, ...(figures.slow || [])].slice(0, 20);
			show(cluster);
		}
		slow(3), true`)
	return b
}

func TestRefreshTakesNothingFromTheReader(t *testing.T) {
	b := slowPage(t)
	b.view(t, "requests")
	for _, step := range []struct{ what, script string }{
		{"a row shows that it opens", `getComputedStyle(document.querySelector("#slow .at"), "::before").content.includes("▸")`},
		{"an open request stays in its place", `var held = document.querySelector("#slow summary");
			held.focus(); held.click(); slow(30);
			held === document.querySelector("#slow summary") && held.parentNode.open`},
		{"a closed one keeps the focus", `held.click(); slow(1);
			document.activeElement === held && byID("slow").children.length === 13`},
		{"it then leaves", `held.blur(); slow(1); !held.isConnected`},
		{"the runbook's link keeps the focus", `var finding = (n) => {
				cluster.findings = [{ kind: "slow", level: "warn", text: n + " calls. More.", runbook: "r#requests-are-slow" }];
				show(cluster);
			};
			finding(1); var link = document.querySelector("#findings a"); link.focus(); finding(2);
			document.activeElement === link && /^2 calls/.test(byID("findings").innerText)`},
		{"runbooks open beside the page", `[...document.querySelectorAll("a[href*=runbooks]")].every((a) => a.target === "_blank")`},
	} {
		if !eval[bool](t, b, step.script) {
			t.Errorf("not true: %s", step.what)
		}
	}
}
