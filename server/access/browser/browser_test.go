package browser

import (
	"net/http"
	"net/http/httptest"
	"testing"
)

func TestRefuseServesOnlyPrograms(t *testing.T) {
	handler := Refuse(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	for _, c := range []struct {
		name, method string
		header       http.Header
		served       bool
	}{
		{"peer", "GET", http.Header{"User-Agent": {"Go-http-client/1.1"}}, true},
		{"peer's message", "POST", nil, true},
		{"Node's fetch", "GET", http.Header{"Accept-Language": {"*"}, "Sec-Fetch-Mode": {"cors"}}, true},
		{"browser", "GET", http.Header{"User-Agent": {"Mozilla/5.0"}}, false},
		{"form", "POST", http.Header{"Origin": {"null"}}, false},
		{"page with its own User-Agent", "GET", http.Header{"User-Agent": {"app"}, "Accept-Language": {"en"}}, false},
		{"page with an empty language", "GET", http.Header{"User-Agent": {"app"}, "Accept-Language": {""}}, false},
	} {
		request, response := httptest.NewRequestWithContext(t.Context(), c.method, "/members", nil), httptest.NewRecorder()
		request.Header = c.header
		handler.ServeHTTP(response, request)
		if (response.Code == http.StatusOK) != c.served {
			t.Errorf("%s: status %d", c.name, response.Code)
		}
	}
}
