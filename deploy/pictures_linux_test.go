package deploy

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"sluice/bench/programs"
	"sluice/tests/testkit"
	"sluice/tests/testkit/jaeger"
)

const jaegerPage = "http://localhost:16686"

// With -pictures, this follows the tracing page's commands for the Monitor tab. tests/observe checks what the tab reads.
func TestTracingPageYieldsItsPicture(t *testing.T) {
	if *pictures == "" {
		return
	}
	if os.Getenv(binVariable) == "" {
		jaegerPath, err := jaeger.Program()
		testkit.Check(t, err)
		bin := t.TempDir()
		testkit.Check(t, os.Symlink(testkit.Sluice(t), filepath.Join(bin, "sluice")))
		testkit.Check(t, os.Symlink(jaegerPath, filepath.Join(bin, "jaeger")))
		link(t, bin, "prometheus")
		runAsUser(t, t.Name(), bin, nil)
		return
	}
	u := newUser(t)
	testkit.Check(t, os.Symlink(filepath.Join(programs.Root(), "deploy"), filepath.Join(u.home, "deploy")))
	block := commandsUnder(t, "tracing.md", "Compare the stages over a load", 1)[0]
	for command := range strings.SplitSeq(strings.TrimSpace(block), "\n") {
		switch {
		case strings.HasPrefix(command, "sluice local"):
			u.serve(command, "/pipeline")
		case strings.HasPrefix(command, "sluice bench"):
			t.Log(u.output(u.shell(command)))
		default:
			u.background(u.shell("exec " + command))
		}
	}
	screenshotOfTheMonitor(t)
}

// screenshotOfTheMonitor makes the tab's choices first, which it keeps in the browser's storage.
func screenshotOfTheMonitor(t *testing.T) {
	pages := http.NewServeMux()
	pages.Handle("/", httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: "localhost:16686"}))
	pages.HandleFunc("/choose", func(w http.ResponseWriter, _ *http.Request) {
		_, _ = fmt.Fprint(w, `<!doctype html><script>
			localStorage.lastAtmSearchService = '"sluice-m1"';
			localStorage.lastAtmSearchSpanKind = '"internal"';
			localStorage.lastAtmSearchTimeframe = 5 * 60 * 1000;
			location = "/monitor";
		</script>`) // the screenshot shows a failure
	})
	proxy := httptest.NewServer(pages)
	defer proxy.Close()
	screenshot(t, "jaeger-monitor.webp", "1280,1400", 10*time.Second, proxy.URL+"/choose")
}

// takePictureOfTheTrace shows the README's put in Jaeger, with -pictures. Call it after each command.
func takePictureOfTheTrace(t *testing.T, use, command string) {
	if *pictures == "" || use != "Trace" || !strings.HasPrefix(command, "etcdctl put") {
		return
	}
	wantSyncAfterTheResponse(t)
	trace := jaegerPage + "/trace/" + greetingInJaeger(t) + "?uiEmbed=v0&uiTimelineHideMinimap=1"
	screenshot(t, "jaeger-put.webp", "1280,1120", 3*time.Second, trace)
}

// takePictureOfThePage loads three members for long enough to fill the page's charts, with -pictures.
func (u *user) takePictureOfThePage() {
	if *pictures == "" {
		return
	}
	u.enter("sluice local --slow-disk 5ms")
	var taking sync.WaitGroup
	defer taking.Wait()
	taking.Go(func() { screenshotOfThePage(u.t) })
	u.enter("sluice bench --endpoints 127.0.0.1:2379 --workload put --size 30000 --clients 256 --keys 1000 --duration 20s")
}

// screenshotOfThePage saves the member's responses to the page's polls during the load, and gives them to Chromium
// afterwards. Beside the load, Chromium would take the spare CPU time, and so change the advice.
func screenshotOfThePage(t *testing.T) {
	const polls, path = 19, "/pipeline.json"
	saved := make(chan string, polls)
	for range polls {
		time.Sleep(time.Second)
		saved <- get("http://127.0.0.1:2379" + path)
	}
	pages := http.NewServeMux()
	pages.Handle("/", httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: "127.0.0.1:2379"}))
	pages.HandleFunc(path, func(w http.ResponseWriter, _ *http.Request) {
		select {
		case response := <-saved:
			_, _ = fmt.Fprint(w, response) // the screenshot shows a failure
		default:
			t.Errorf("the page polls more than %d times", polls)
		}
	})
	proxy := httptest.NewServer(pages)
	defer proxy.Close()
	screenshot(t, "pipeline.webp", "1280,1116", (polls-2)*time.Second, proxy.URL+"/pipeline")
}

// greetingInJaeger searches as the README says, and returns the trace's ID.
func greetingInJaeger(t *testing.T) string {
	var found string
	eventually(t, func() bool {
		found = get(jaegerPage + "/api/traces?service=sluice-m1&tag=key:greeting")
		return strings.Contains(found, "sluice-m2") && strings.Contains(found, "sluice-m3")
	}, func() string { return found })
	return regexp.MustCompile(`"traceID":"(\w+)"`).FindStringSubmatch(found)[1]
}

// screenshot saves a page once its scripts have run for some virtual time.
func screenshot(t *testing.T, name, size string, after time.Duration, address string) {
	file := filepath.Join(*pictures, name)
	out, err := exec.CommandContext(t.Context(), "chromium", "--headless", "--no-sandbox", "--disable-gpu",
		"--hide-scrollbars", "--user-data-dir="+t.TempDir(), "--window-size="+size, "--screenshot="+file,
		fmt.Sprint("--virtual-time-budget=", after.Milliseconds()), address).CombinedOutput()
	if err != nil || !strings.Contains(string(out), "written to file") {
		t.Errorf("take %s: %v\n%s", name, err, out)
	}
}
