//go:build long

package browser

import (
	"fmt"
	"strings"
	"testing"

	"sluice/bench/process"
	"sluice/tests/testkit/need"
)

// The page lists prefixes as text, follows new writes, and shows no key name on a metrics URL.
func TestPageShowsUsageByPrefix(t *testing.T) {
	if _, err := browser(); err != nil {
		need.SkipMissing(t, err)
	}
	metricsURL := "http://" + need.Address(t)
	c := cluster(t, func(c *process.Cluster) {
		c.Members[0].Extra = []string{"--listen-metrics-urls=" + metricsURL, "--admission-shares=prefix=/registry/:keys-max=21"}
	})
	cli, err := c.Connect()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = cli.Close() })
	put := func(key string, valueBytes int) {
		t.Helper()
		if _, err := cli.Put(t.Context(), key, strings.Repeat("v", valueBytes)); err != nil {
			t.Fatal(err)
		}
	}
	for i := range 20 {
		put(fmt.Sprint("/registry/events/", i), 10<<10)
		put("/registry/leases/node", 1<<10)
	}
	put("<img src=x onerror=document.title=1>\xff\u202e/k", 1)
	put(strings.Repeat("long", 100), 1)

	b := open(t, c.Members[0].Client+"/pipeline#storage")
	await := func(b *tab, selector, pattern string) {
		t.Helper()
		mustAwait(t, b, fmt.Sprintf(`new RegExp(%q).test(document.querySelector(%q)?.innerText)`, pattern, selector))
	}
	await(b, "#usage", `/registry/\s+21\s[^]*  /registry/events/\s+20\s+201 KiB\s+0 B\s+[\d.]+\s[^]*`+
		`/registry/leases/\s+1\s+1.0 KiB\s+20 KiB\s[^]*"<img src=x onerror=document.title=1>\\xff\\u202e/"`)
	if n := eval[int](t, b, `document.querySelectorAll("#usage img").length`); n != 0 {
		t.Error("a key name became an element")
	}
	b.as(t, look{"pipeline-usage-phone", 390, 844, true, "dark"})
	b.as(t, look{"pipeline-usage", 1440, 1000, false, "light"})
	put("later/k", 1<<20)
	await(b, "#usage tbody tr", `^later/`)
	for _, fault := range b.faults() {
		t.Error(fault)
	}

	b = open(t, metricsURL+"/pipeline#storage")
	await(b, "#usage-note", "only on a client URL")
	await(b, "#findings", "prefix quota in rule 1")
	if page := eval[string](t, b, `document.querySelector("main").textContent`); strings.Contains(page, "registry") {
		t.Errorf("the metrics URL shows a key name:\n%s", page)
	}
}
