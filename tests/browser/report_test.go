//go:build long

package browser

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/chromedp/chromedp"

	"sluice/bench/programs"
	"sluice/tests/testkit"
	"sluice/tests/testkit/need"
)

// clipped lists what reaches beyond its box. On a phone, tables and drawings may scroll sideways.
const clipped = `[...document.querySelectorAll("section, section > *, .verdict, .bars, .track, code, .wide, svg text")]
	.filter((e) => {
		if (e.matches("text")) {
			const text = e.getBoundingClientRect(), svg = e.closest("svg").getBoundingClientRect();
			return text.left < svg.left || text.right > svg.right;
		}
		return e.scrollWidth > e.clientWidth + 1 && !(innerWidth < 600 && e.matches(".wide"));
	}).map((e) => e.textContent.slice(0, 60))`

// benchReport runs sluice bench, and returns the address of its report.
func benchReport(t *testing.T, args string) string {
	t.Helper()
	if _, err := browser(); err != nil {
		need.SkipMissing(t, err)
	}
	file := filepath.Join(t.TempDir(), "report.html")
	words := append(strings.Fields("bench "+args), "--report", file)
	if out, err := exec.CommandContext(t.Context(), testkit.Sluice(t), words...).CombinedOutput(); err != nil {
		t.Fatalf("%v:\n%s", err, out)
	}
	return "file://" + file
}

func TestReportsFitTheScreen(t *testing.T) {
	earlier := filepath.Join(programs.Root(), "bench/command/testdata/stages.json")
	b := open(t, "about:blank")
	for _, c := range []struct{ name, args, want string }{
		{"one", "--workload put,get,watch --ops 300 --keys 100 --against " + earlier, "put against 20"},
		{"five", "--members 5 --ops 300", "peer-m2-"},
		{"timed", "--duration 4s --rate 100", "Each second of put"},
		{"sweep", "sweep --vary batch-propose=1,4096 --ops 200 --rounds 2", "client and network"},
		{"fleet", "--workload fleet --nodes 20 --period 1s", "Write p99: must be under 1 s"},
	} {
		t.Run(c.name, func(t *testing.T) {
			testkit.Check(t, chromedp.Run(b.ctx, chromedp.Navigate(benchReport(t, c.args))))
			if shown := text(t, b, "body"); !strings.Contains(shown, c.want) || strings.Contains(shown, "NaN") {
				t.Errorf("want %q and no NaN in:\n%s", c.want, shown)
			}
			for _, l := range []look{
				{"light", 1300, 900, false, "light"}, {"dark", 1300, 900, false, "dark"},
				{"phone-light", 400, 800, true, "light"}, {"phone-dark", 400, 800, true, "dark"},
			} {
				l.name = "report-" + c.name + "-" + l.name
				b.as(t, l)
				if cut := eval[[]string](t, b, clipped); len(cut) > 0 {
					t.Errorf("%s clips %q", l.name, cut)
				}
			}
			if wrong := b.faults(); len(wrong) > 0 {
				t.Error(wrong)
			}
		})
	}
}

func TestReportHasTheColoursOfThePipelinePage(t *testing.T) {
	b := open(t, benchReport(t, "--ops 64"))
	style := eval[string](t, b, `document.querySelector("style").textContent`)
	pipeline, err := os.ReadFile(filepath.Join(programs.Root(), "server/features/diagnosis/statuspage/page/page.css"))
	testkit.Check(t, err)
	for _, rule := range strings.Split(string(pipeline), ";") {
		rule = strings.TrimSpace(rule)
		rare := strings.HasPrefix(rule, "--c-spare") || strings.HasPrefix(rule, "--c-other")
		if strings.HasPrefix(rule, "--c-") && !rare && !strings.Contains(style, rule) {
			t.Errorf("the report lacks %s", rule)
		}
	}
}
