//go:build integration || long

package proxy

import (
	"io"
	"net/http"
	"strings"
	"testing"
)

// A cluster that does not answer is unhealthy.
func TestUnhealthy(t *testing.T) {
	_, address := startProxy(t, "127.0.0.1:1", nil)
	r, err := (&http.Client{Transport: &http.Transport{DisableKeepAlives: true}}).Get("http://" + address + "/health")
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = r.Body.Close() }()
	if body, _ := io.ReadAll(r.Body); r.StatusCode != http.StatusServiceUnavailable || !strings.Contains(string(body), `{"health":"false","reason":"GET ERROR:`) {
		t.Errorf("status %d, %s", r.StatusCode, body)
	}
}
