//go:build long

package browser

import (
	"fmt"
	"strings"
	"testing"

	"sluice/bench/process"
)

func TestQuorumHasOneMeaningAndSettingsShowHowToChangeThem(t *testing.T) {
	needBrowser(t)
	c := cluster(t, func(c *process.Cluster) { c.Members[1].Extra = append(c.Members[1].Extra, "--mailbox-propose=99") })
	load(t, c)
	b := open(t, c.Members[0].Client+"/pipeline#pipeline")
	awaitText(t, b, "#stages", `wait for followers after own sync`)
	if strings.Contains(text(t, b, "#stages"), "quorum") {
		t.Error("Stages calls a figure quorum, which is a step of the Overview")
	}
	awaitText(t, b, "#settings", `mailbox-propose\s+4096\s+99\s+4096\s+4096\s+MEMBERS DIFFER`)
	const marked = `[...document.querySelectorAll("#settings :is(mark, .tag)")].map((e) => e.textContent).join()`
	if got := eval[string](t, b, marked); got != "99,members differ" {
		t.Errorf("the settings have the marks %q", got)
	}
	shown, listed := text(t, b, "#settings-panel"), run(t, "sluice tune --data-dir "+c.Members[0].Dir)
	for line := range strings.Lines(listed) {
		name, _, _ := strings.Cut(line, " ")
		if strings.Contains(name, "-") && !strings.Contains(shown, name) {
			t.Errorf("the page lacks the setting %s", name)
		}
	}
	run(t, strings.Replace(text(t, b, "#settings-command"), "NAME=VALUE", "mailbox-propose=77", 1))
	awaitText(t, b, "#settings", `mailbox-propose\s+77\s+77\s+77\s+4096\s*\n`)
}

func TestNarrowWindowsHideAndOverprintNothing(t *testing.T) {
	needBrowser(t)
	c := cluster(t, nil)
	load(t, c)
	b := open(t, c.Members[0].Client+"/pipeline#pipeline")
	awaitText(t, b, "#stages", `wait ~`)
	click(t, b, "#pause")
	eval[bool](t, b, `document.body.style.fontFamily = "DejaVu Sans";
		state.last.cluster.members.forEach((m, i) => { m.name = "control-plane-" + (i + 1); });
		show(state.last.cluster), true`)
	slow := slowPage(t)
	slow.view(t, "requests")
	for _, width := range []int64{375, 700, 1280} {
		l := look{fmt.Sprint("narrow-", width), width, 900, false, "light"}
		for _, view := range []string{"overview", "requests", "storage", "pipeline"} {
			b.view(t, view)
			b.as(t, l)
		}
		if n := eval[int](t, b, `[...document.querySelectorAll("#stages .rest, #stages td")]
			.filter((e) => e.scrollWidth > e.clientWidth + 1).length`); n > 0 {
			t.Errorf("at %d px, %d cells are cut off", width, n)
		}
		// In a narrow window, a member's name has a line of its own above its figures.
		if width < 760 && !eval[bool](t, b, `[...document.querySelectorAll("#stages tbody td")].every((td) =>
			td.firstChild.getBoundingClientRect().top >= td.getBoundingClientRect().top + 12)`) {
			t.Errorf("at %d px, a name shares a line with its figures", width)
		}
		l.name += "-slow"
		slow.as(t, l)
		if !eval[bool](t, slow, `document.querySelector("#slow .at").offsetWidth > 40`) {
			t.Errorf("at %d px, a slow request has no time", width)
		}
	}
}
