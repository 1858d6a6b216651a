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

	"sluice/bench/process"
	"sluice/internal/testkit"
)

// .ci/pictures runs this test.
func TestReadmeYieldsItsPictures(t *testing.T) {
	need(t, "bash", "chromium")
	jaeger, err := process.JaegerProgram()
	testkit.Check(t, err)
	bin := t.TempDir()
	testkit.Check(t, os.Symlink(testkit.Sluice(t), filepath.Join(bin, "sluice")))
	testkit.Check(t, os.Symlink(process.NeedOracle(t).Etcdctl, filepath.Join(bin, "etcdctl")))
	followReadme(t, bin, jaeger, "../README.md")
}

// takePictures takes the screenshots that belong to a command, with -pictures. Call it before the command, and the
// returned function after it.
func takePictures(t *testing.T, use, command string) (finish func()) {
	var taking sync.WaitGroup
	t.Cleanup(taking.Wait)
	switch {
	case *pictures == "":
	case use == "Tune" && command == readmeCommand(t, use, "sluice bench"):
		taking.Go(func() { screenshotOfThePage(t) })
	case use == "Trace" && strings.HasPrefix(command, "etcdctl put"):
		return func() { screenshot(t, "jaeger-put.webp", "1280,1120", 3*time.Second, greetingInJaeger(t)) }
	}
	return taking.Wait
}

// screenshotOfThePage lets the page draw its chart first. Chromium's virtual time skips the second between two polls,
// so a proxy adds it again.
func screenshotOfThePage(t *testing.T) {
	member := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: "127.0.0.1:2379"})
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/pipeline.json" {
			time.Sleep(time.Second)
		}
		member.ServeHTTP(w, r)
	}))
	defer proxy.Close()
	screenshot(t, "pipeline.webp", "1280,990", 12*time.Second, proxy.URL+"/pipeline")
}

// greetingInJaeger searches as the README says, and returns the address of the trace.
func greetingInJaeger(t *testing.T) string {
	const jaeger = "http://localhost:16686"
	var found string
	eventually(t, func() bool {
		found = get(jaeger + "/api/traces?service=sluice-m2&tag=key:greeting")
		return strings.Contains(found, "sluice-m1") && strings.Contains(found, "sluice-m3")
	}, func() string { return found })
	id := regexp.MustCompile(`"traceID":"(\w+)"`).FindStringSubmatch(found)[1]
	return jaeger + "/trace/" + id + "?uiEmbed=v0&uiTimelineHideMinimap=1"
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
