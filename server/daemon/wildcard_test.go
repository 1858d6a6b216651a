package daemon

import (
	"net/url"
	"slices"
	"strings"
	"testing"

	"sluice/server/config"
)

func TestWildcardAddressCoversOnlyItsPortAndScheme(t *testing.T) {
	for given, want := range map[string]string{
		"http://0.0.0.0:1 http://[::]:1":       "http://0.0.0.0:1",
		"https://127.0.0.1:1 https://[::]:1":   "https://[::]:1",
		"http://0.0.0.0:1 http://[::]:2":       "http://0.0.0.0:1 http://[::]:2",
		"http://0.0.0.0:0 http://[::]:0":       "http://0.0.0.0:0 http://[::]:0",
		"https://0.0.0.0:1 http://127.0.0.1:1": "https://0.0.0.0:1 http://127.0.0.1:1",
		"http://127.0.0.1:1 http://[::1]:1":    "http://127.0.0.1:1 http://[::1]:1",
		"unix://0.0.0.0:1 unix://localhost:1":  "unix://0.0.0.0:1 unix://localhost:1",
	} {
		if got := withoutCovered(splitURLs(given)); !slices.Equal(got, splitURLs(want)) {
			t.Errorf("%s binds %v, want %s", given, got, want)
		}
	}
}

func splitURLs(list string) (urls config.URLs) {
	for text := range strings.FieldsSeq(list) {
		scheme, host, _ := strings.Cut(text, "://")
		urls = append(urls, url.URL{Scheme: scheme, Host: host})
	}
	return urls
}
