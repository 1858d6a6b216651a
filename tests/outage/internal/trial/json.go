package trial

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"

	"sluice/internal/sleep"
	"sluice/tests/outage/internal/verdict"
)

// jsonErrors collects the error responses to JSON requests.
type jsonErrors struct {
	mu   sync.Mutex
	list []verdict.JSONError
}

func (j *jsonErrors) add(e verdict.JSONError) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.list = append(j.list, e)
}

func (j *jsonErrors) all() []verdict.JSONError {
	j.mu.Lock()
	defer j.mu.Unlock()
	return slices.Clone(j.list)
}

// sendJSON sends each voter one write, read and renewal as JSON. They have no deadline, so that they meet the server's
// own timeout. The run does not wait for them.
func (t *trial) sendJSON(ctx context.Context) {
	const key = `{"key":"anNvbg=="}`
	bodies := map[string]string{
		"/v3/kv/put": key, "/v3/kv/range": key, "/v3/lease/keepalive": fmt.Sprintf(`{"ID":"%d"}`, t.lease),
	}
	for _, m := range t.members[:voters] {
		for path, body := range bodies {
			t.background.Go(func() {
				sleep.For(ctx, period) // a signal takes effect a little later
				if code, status := postJSON(ctx, m.Client+path, body); code != 0 {
					t.log(fmt.Sprintf("%s at %s failed: code %d, status %d", path, m.Name, code, status))
					t.jsonErrors.add(verdict.JSONError{Path: path, Code: code, Status: status})
				}
			})
		}
	}
}

// postJSON returns the gRPC code of an error response and its HTTP status. The code is 0 after a success, and if there
// was no response.
func postJSON(ctx context.Context, url, body string) (code, status int) {
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, url, strings.NewReader(body))
	if err != nil {
		return 0, 0
	}
	request.Close = true
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return 0, 0
	}
	defer func() { _ = response.Body.Close() }()
	var failure struct {
		Code  int                // of a unary call
		Error struct{ Code int } // of a stream
	}
	if json.NewDecoder(response.Body).Decode(&failure) != nil {
		return 0, 0
	}
	return cmp.Or(failure.Code, failure.Error.Code), response.StatusCode
}
