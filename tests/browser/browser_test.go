package browser

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/chromedp/cdproto/emulation"
	"github.com/chromedp/cdproto/network"
	"github.com/chromedp/cdproto/page"
	"github.com/chromedp/cdproto/runtime"
	"github.com/chromedp/chromedp"

	"sluice/tests/testkit"
	"sluice/tests/testkit/need"
	"sluice/tests/testkit/optional"
)

var (
	pictures  = flag.String("pictures", "", "folder for screenshots; empty: none are kept")
	slowDisk  = flag.Duration("slow-disk", 0, "delay of each sync of a member in TestSlowDisk; 0: the test is skipped")
	allFaults = flag.Bool("all-faults", false, "also inject the slow faults in TestStatusTellsTheTruth")
)

func TestMain(m *testing.M) {
	optional.Tests("slow-disk", "TestSlowDisk")
	testkit.Main(m)
}

// browser finds Chromium.
func browser() (string, error) {
	for _, name := range []string{"chromium", "chromium-browser", "google-chrome", "google-chrome-stable"} {
		if path, err := exec.LookPath(name); err == nil {
			return path, nil
		}
	}
	return "", errors.New("no chromium on this machine")
}

// tab is one page in a browser, with all that went wrong on it.
type tab struct {
	ctx context.Context
	url *url.URL

	mu    sync.Mutex // guards below: the driver's listener writes
	wrong []string
}

// open starts a browser of its own on a page.
func open(t *testing.T, address string, extra ...chromedp.ExecAllocatorOption) *tab {
	t.Helper()
	path, err := browser()
	if err != nil {
		need.SkipMissing(t, err)
	}
	base, err := url.Parse(address)
	if err != nil {
		t.Fatal(err)
	}
	options := append(slices.Clone(chromedp.DefaultExecAllocatorOptions[:]),
		chromedp.ExecPath(path), chromedp.NoSandbox, chromedp.DisableGPU,
		chromedp.Flag("disable-quic", true), chromedp.Flag("disable-component-update", true),
		chromedp.Flag("disable-sync", true), chromedp.Flag("disable-dev-shm-usage", true),
		chromedp.WindowSize(1440, 1000))
	ctx, cancel := chromedp.NewExecAllocator(t.Context(), append(options, extra...)...)
	t.Cleanup(cancel)
	ctx, cancel = chromedp.NewContext(ctx)
	t.Cleanup(cancel)
	b := &tab{ctx: ctx, url: base}
	chromedp.ListenTarget(ctx, b.listen)
	if err := chromedp.Run(ctx, network.Enable(), runtime.Enable(), chromedp.Navigate(address)); err != nil {
		t.Fatalf("open %s: %v", address, err)
	}
	return b
}

// listen keeps what a page must not do: errors on the console, exceptions, requests to anybody else.
func (b *tab) listen(event any) {
	b.mu.Lock()
	defer b.mu.Unlock()
	switch e := event.(type) {
	case *runtime.EventConsoleAPICalled:
		if e.Type == runtime.APITypeError || e.Type == runtime.APITypeWarning {
			b.wrong = append(b.wrong, fmt.Sprintf("console: %s %v", e.Type, e.Args))
		}
	case *runtime.EventExceptionThrown:
		b.wrong = append(b.wrong, "exception: "+e.ExceptionDetails.Error())
	case *network.EventRequestWillBeSent:
		u, err := url.Parse(e.Request.URL)
		if err != nil || u.Scheme != "data" && u.Host != b.url.Host {
			b.wrong = append(b.wrong, "request to "+e.Request.URL)
		}
	case *network.EventLoadingFailed:
		if !e.Canceled {
			b.wrong = append(b.wrong, "failed: "+e.ErrorText)
		}
	case *network.EventResponseReceived:
		if e.Response.Status >= 400 {
			b.wrong = append(b.wrong, fmt.Sprintf("%d for %s", e.Response.Status, e.Response.URL))
		}
	}
}

// faults returns what went wrong, and forgets it.
func (b *tab) faults() []string {
	b.mu.Lock()
	defer b.mu.Unlock()
	wrong := b.wrong
	b.wrong = nil
	return wrong
}

// eval runs a script on the page.
func eval[T any](t *testing.T, b *tab, script string) (v T) {
	t.Helper()
	if err := chromedp.Run(b.ctx, chromedp.Evaluate(script, &v)); err != nil {
		t.Fatalf("%s: %v", script, err)
	}
	return v
}

// navigated matches the errors of a script whose page was replaced, as by a redirect.
var navigated = regexp.MustCompile(`Cannot find context|context was destroyed|target navigated`)

// await returns how long it took until a condition held on the page, which is looked at in every frame.
func (b *tab) await(condition string, most time.Duration) (time.Duration, error) {
	began := time.Now()
	ctx, cancel := context.WithTimeout(b.ctx, most)
	defer cancel()
	poll := func() error { return chromedp.Run(ctx, chromedp.Poll(condition, nil, chromedp.WithPollingTimeout(0))) }
	err := poll()
	for err != nil && ctx.Err() == nil && navigated.MatchString(err.Error()) {
		time.Sleep(50 * time.Millisecond)
		err = poll()
	}
	if err != nil {
		var shown string
		_ = chromedp.Run(b.ctx, chromedp.Evaluate(`document.body.innerText.slice(0, 600)`, &shown))
		return time.Since(began), fmt.Errorf("waited %v for %s: %w; the page says %q", most, condition, err, shown)
	}
	return time.Since(began), nil
}

func mustAwait(t *testing.T, b *tab, condition string) {
	t.Helper()
	if _, err := b.await(condition, 30*time.Second); err != nil {
		t.Fatal(err)
	}
}

// check fails the test unless a script's value is true.
func check(t *testing.T, b *tab, what, script string) {
	t.Helper()
	if !eval[bool](t, b, script) {
		t.Errorf("not true: %s; the page says:\n%s", what, text(t, b, "body"))
	}
}

// look is how a page is shown.
type look struct {
	name          string
	width, height int64
	phone         bool
	scheme        string // "light" or "dark"
}

// as shows the page in a way, and keeps a picture of it if asked for.
func (b *tab) as(t *testing.T, l look) {
	t.Helper()
	err := chromedp.Run(b.ctx,
		emulation.SetDeviceMetricsOverride(l.width, l.height, 1, l.phone),
		emulation.SetEmulatedMedia().WithFeatures([]*emulation.MediaFeature{{Name: "prefers-color-scheme", Value: l.scheme}}))
	if err != nil {
		t.Fatal(err)
	}
	if over := eval[int64](t, b, `document.documentElement.scrollWidth`); over > l.width {
		t.Errorf("%s: the page is %d wide on a screen of %d", l.name, over, l.width)
	}
	b.picture(t, l.name)
}

func (b *tab) picture(t *testing.T, name string) {
	t.Helper()
	if *pictures == "" {
		return
	}
	var picture []byte
	err := chromedp.Run(b.ctx, chromedp.Sleep(500*time.Millisecond), // for the bars to have moved; nothing is judged by it
		chromedp.ActionFunc(func(ctx context.Context) (err error) {
			picture, err = page.CaptureScreenshot().WithCaptureBeyondViewport(true).
				WithFormat(page.CaptureScreenshotFormatWebp).WithQuality(82).Do(ctx)
			return err
		}))
	if err == nil {
		err = os.WriteFile(filepath.Join(*pictures, name+".webp"), picture, 0o644)
	}
	if err != nil {
		t.Fatal(err)
	}
}

// text of the first element that a selector finds.
func text(t *testing.T, b *tab, selector string) string {
	t.Helper()
	return strings.TrimSpace(eval[string](t, b, fmt.Sprintf(`(document.querySelector(%q) || {innerText: ""}).innerText`, selector)))
}

// view follows a link of the navigation.
func (b *tab) view(t *testing.T, name string) {
	t.Helper()
	eval[bool](t, b, fmt.Sprintf(`(document.querySelector("nav a[href='#%s']").click(), true)`, name))
	mustAwait(t, b, fmt.Sprintf(
		`[...document.querySelectorAll("[data-view]:not([hidden])")].map((e) => e.dataset.view).join() === %q`, name))
}
