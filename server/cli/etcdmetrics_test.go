//go:build integration || long

package cli

import (
	"net/http"
	"slices"
	"strings"
	"testing"

	"sluice/tests/testkit"
	"sluice/tests/testkit/need"
)

// seriesOf returns the names and labels in a scrape.
func seriesOf(scrape string) (series []string) {
	for line := range strings.Lines(scrape) {
		if !strings.HasPrefix(line, "#") {
			series = append(series, line[:strings.LastIndex(line, " ")])
		}
	}
	return series
}

func TestScrapeCanAskForEtcdsMetricsAlone(t *testing.T) {
	const collectorLimit = 2000
	cluster := testkit.Describe(t, testkit.Spec{Size: 3})
	member, metricsURL := cluster.Members[0], "http://"+need.Address(t)
	member.Extra = append(member.Extra, "--listen-metrics-urls="+metricsURL)
	if err := cluster.Start(t.Context()); err != nil {
		t.Fatal(err)
	}
	fetch(t, http.DefaultClient, "POST", member.Client+"/v3/kv/put", `{"key":"YQ==","value":"Yg=="}`)

	isOwn := func(series string) bool { return strings.HasPrefix(series, "sluice_") }
	for _, url := range []string{member.Client, metricsURL} {
		_, full := fetch(t, http.DefaultClient, "GET", url+"/metrics", "")
		_, reduced := fetch(t, http.DefaultClient, "GET", url+"/metrics?only=etcd", "")
		all, etcds := seriesOf(full), seriesOf(reduced)
		t.Logf("%s: %d series, of which %d are etcd's", url, len(all), len(etcds))
		if len(etcds) >= collectorLimit || slices.ContainsFunc(etcds, isOwn) || !slices.ContainsFunc(all, isOwn) {
			t.Errorf("%s: want fewer than %d series, and sluice_* only without the parameter", url, collectorLimit)
		}
		for _, series := range all {
			if !isOwn(series) && !slices.Contains(etcds, series) {
				t.Errorf("%s: %s is lost", url, series)
			}
		}
		if code, _ := fetch(t, http.DefaultClient, "GET", url+"/metrics?only=ectd", ""); code != http.StatusBadRequest {
			t.Errorf("%s: a mistyped value has status %d", url, code)
		}
	}
}
