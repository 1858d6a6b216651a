package deploy

import (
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
	case use == "Deploy" && strings.HasPrefix(command, "sluice bench"):
		taking.Go(func() {
			time.Sleep(12 * time.Second) // the page's figures cover ten seconds
			screenshot(t, "pipeline.webp", "1280,1100", "http://127.0.0.1:2379/pipeline")
		})
	case use == "Trace":
		return func() { screenshot(t, "jaeger-put.webp", "1280,1120", greetingInJaeger(t)) }
	}
	return taking.Wait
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

// screenshot saves a page once its scripts have run.
func screenshot(t *testing.T, name, size, address string) {
	file := filepath.Join(*pictures, name)
	out, err := exec.CommandContext(t.Context(), "chromium", "--headless", "--no-sandbox", "--disable-gpu",
		"--hide-scrollbars", "--user-data-dir="+t.TempDir(), "--window-size="+size, "--screenshot="+file,
		"--virtual-time-budget=3000", address).CombinedOutput()
	if err != nil || !strings.Contains(string(out), "written to file") {
		t.Errorf("take %s: %v\n%s", name, err, out)
	}
}
