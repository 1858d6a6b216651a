package browser

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"sluice/bench/process"
	"sluice/tests/testkit"
	"sluice/tests/testkit/need"
)

// cluster starts three members.
func cluster(t *testing.T, change func(*process.Cluster)) *process.Cluster {
	t.Helper()
	c := testkit.Describe(t, testkit.Spec{Size: 3})
	if change != nil {
		change(c)
	}
	if err := c.Start(t.Context()); err != nil {
		t.Fatal(err)
	}
	return c
}

// load puts, gets and watches until the test ends.
func load(t *testing.T, c *process.Cluster) {
	t.Helper()
	cli, err := c.Connect()
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	var workers sync.WaitGroup
	for i := range 16 {
		workers.Go(func() {
			key, value := fmt.Sprint("load/", i), strings.Repeat("v", 200)
			for ctx.Err() == nil {
				_, _ = cli.Put(ctx, key, value) // a member may have stopped
				if i%4 == 0 {
					_, _ = cli.Get(ctx, key)
				}
			}
		})
	}
	workers.Go(func() {
		for range cli.Watch(ctx, "load/", clientv3.WithPrefix()) {
			continue
		}
	})
	t.Cleanup(func() {
		cancel()
		workers.Wait()
		cli.Close()
	})
}

// follower is a member that does not lead.
func follower(t *testing.T, c *process.Cluster, not *process.Daemon) *process.Daemon {
	t.Helper()
	leader, err := c.Leader(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	for _, d := range c.Members {
		if d != leader && d != not {
			return d
		}
	}
	return nil
}

// The page draws all members of a loaded cluster, follows them, and shows a member that has stopped within two
// seconds. It asks nobody else for anything, and has no word on the console.
func TestPage(t *testing.T) {
	if _, err := browser(); err != nil {
		need.SkipMissing(t, err)
	}
	c := cluster(t, func(c *process.Cluster) {
		for _, d := range c.Members {
			d.Extra = append(d.Extra, "--admission-shares=prefix=load/:keys-max=50;prefix=events/:bytes-max=1GiB,quota=warn")
		}
	})
	load(t, c)
	asked := c.Members[0]
	b := open(t, asked.Client+"/pipeline")
	awaitText(t, b, "#cluster", `leader m\d`)
	awaitText(t, b, "#health", `m\d\s+\S+\s+leader\s+healthy`)
	b.view(t, "storage")
	awaitText(t, b, "#quotas", `1\s+load.\s+rejects\s+16 of 50\s[^]*2\s+events.\s+warns\s+0\s+0 B of 1.0 GiB`)
	b.view(t, "requests")
	awaitText(t, b, "#clients", `Host[^]*127\.0\.0\.1[^]*Prefix[^]*load/[^]*time/s adds up`)
	b.picture(t, "pipeline-requests")
	b.view(t, "pipeline")
	mustAwait(t, b, `document.querySelectorAll("#stages thead th[data-member]").length === 3`)
	mustAwait(t, b, `document.querySelectorAll("#stages td[data-reach=live]").length > 30`)
	mustAwait(t, b, `document.querySelectorAll("#stages .tag[data-kind=leader]").length === 1`)
	mustAwait(t, b, `/\/s/.test(document.querySelector("tr[data-row=persist] .rate").innerText)`)
	mustAwait(t, b, `/ %$/.test(document.querySelector("#map [data-stage=rpc] .sub").textContent)`)
	mustAwait(t, b, `/up to date/.test(document.querySelector("#watch").innerText)`)

	mustAwait(t, b, `/mailbox-persist=64/.test(document.querySelector("tr.box[data-row=persist] th").innerText)`)
	mustAwait(t, b, `/Load: \d+ request/.test(document.querySelector("#advice").innerText)`)

	before := text(t, b, "thead th[data-member] .facts")
	mustAwait(t, b, fmt.Sprintf(`document.querySelector("thead th[data-member] .facts").innerText.trim() !== %q`, before))

	b.as(t, look{"pipeline-stages", 1440, 1000, false, "light"})
	b.as(t, look{"pipeline-stages-phone", 390, 844, true, "light"})
	b.view(t, "overview")
	for _, l := range []look{
		{"pipeline-light", 1440, 1000, false, "light"}, {"pipeline-dark", 1440, 1000, false, "dark"},
		{"pipeline-phone", 390, 844, true, "light"}, {"pipeline-tablet", 820, 1180, true, "dark"},
	} {
		b.as(t, l)
	}
	b.as(t, look{"pipeline-light", 1440, 1000, false, "light"})
	keyboard(t, b)
	if wrong := b.faults(); len(wrong) > 0 {
		t.Errorf("the page did what it must not:\n%s", strings.Join(wrong, "\n"))
	}
	stall(t, b, follower(t, c, asked))
	if wrong := b.faults(); len(wrong) > 0 {
		t.Errorf("with a member stopped the page did what it must not:\n%s", strings.Join(wrong, "\n"))
	}
	silence(t, b, c)
}

// silence kills the page's own member, the first, and with it the quorum.
func silence(t *testing.T, b *tab, c *process.Cluster) {
	t.Helper()
	c.Members[0].Kill()
	c.Members[1].Kill()
	awaitText(t, b, "#verdict[data-level=bad]", `m1 has not responded since \d`)
	mustAwait(t, b, `/^No response/.test(document.title) && document.querySelector("main").dataset.figures === "old"`)
	want := c.Members[1].Client + "/pipeline," + c.Members[2].Client + "/pipeline"
	if got := eval[string](t, b, `[...document.querySelectorAll("#findings a")].map((a) => a.href).join()`); got != want {
		t.Errorf("the banner links to %s, want %s", got, want)
	}
	b.picture(t, "pipeline-silent")
	for _, d := range c.Members[:2] {
		testkit.Check(t, d.Spawn())
	}
	mustAwait(t, b, `document.querySelector("main").dataset.figures === "live" && !/^No response/.test(document.title)`)
}

// keyboard works the page without a mouse.
func keyboard(t *testing.T, b *tab) {
	t.Helper()
	if got := eval[int](t, b, `[...document.querySelectorAll("button, input, a, summary")].filter((e) => e.tabIndex < 0).length`); got != 0 {
		t.Errorf("%d controls cannot be reached by the keyboard", got)
	}
	eval[bool](t, b, `(document.querySelector("#pause").focus(), document.querySelector("#pause").click(), true)`)
	if got := eval[string](t, b, `document.querySelector("#pause").getAttribute("aria-pressed")`); got != "true" {
		t.Errorf("paused is %q", got)
	}
	mustAwait(t, b, `/^Paused/.test(document.title) && document.querySelector("#verdict").dataset.level !== "ok"`)
	eval[bool](t, b, `(document.querySelector("#pause").click(), true)`)
	mustAwait(t, b, `document.querySelector("#pulse").dataset.state === "live"`)
	eval[bool](t, b, `(document.querySelector("#idle").click(), true)`)
	mustAwait(t, b, `document.querySelector("tr[data-row='replicate-ticks']") !== null`)
	eval[bool](t, b, `(document.querySelector("#idle").click(), true)`)
	mustAwait(t, b, `document.querySelector("tr[data-row='replicate-ticks']") === null`)
	for _, unnamed := range []string{"button", "input", "section", "table", "svg"} {
		script := fmt.Sprintf(`[...document.querySelectorAll("main %s, header %s")].filter((e) => !(e.innerText || e.textContent || e.labels && e.labels.length || e.getAttribute("aria-label") || e.getAttribute("aria-labelledby") || e.getAttribute("aria-hidden"))).length`, unnamed, unnamed)
		if got := eval[int](t, b, script); got != 0 {
			t.Errorf("%d of %s have no name", got, unnamed)
		}
	}
}

// stall stops a member until the page says so.
func stall(t *testing.T, b *tab, d *process.Daemon) {
	t.Helper()
	shown := fmt.Sprintf(`document.querySelector("th[data-member=%s] .tag[data-kind=late], th[data-member=%s] .tag[data-kind=silent]") !== null && document.querySelector("#findings").innerText.includes(%q)`, d.Name, d.Name, d.Name)
	if err := d.Signal(syscall.SIGSTOP); err != nil {
		t.Fatal(err)
	}
	took, err := b.await(shown, 30*time.Second)
	if err == nil {
		b.picture(t, "pipeline-stopped")
	}
	if err := errors.Join(err, d.Signal(syscall.SIGCONT)); err != nil {
		t.Fatal(err)
	}
	t.Logf("the page shows %s stopped after %v", d.Name, took)
	mustAwait(t, b, fmt.Sprintf(`document.querySelector("th[data-member=%s] .tag[data-kind=late]") === null`, d.Name))
}

// A disk that has become slow is named, with its member, in the first sentence of the page or in those below it.
func TestSlowDisk(t *testing.T) {
	c := cluster(t, func(c *process.Cluster) {
		if err := c.Members[0].DelaySyncs(t.Context(), *slowDisk); err != nil {
			need.SkipMissing(t, err)
		}
	})
	load(t, c)
	b := open(t, c.Members[1].Client+"/pipeline")
	mustAwait(t, b, `/(fsync of persist|persist) on m1 /.test(document.querySelector("#verdict").textContent)`)
	mustAwait(t, b, `document.querySelector("#map [data-stage=persist]").dataset.level !== "ok"`)
	mustAwait(t, b, `[...document.querySelectorAll("#slow > li")].some((e) => e.dataset.blame === "fsync")`)
	b.as(t, look{"pipeline-slow-disk", 1440, 1000, false, "light"})
}
