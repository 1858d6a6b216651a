//go:build integration || long

package cli

import (
	"net/http"
	"strings"
	"syscall"
	"testing"
	"time"
)

// Periodic compaction removes old revisions and keeps the current one. (Revision mode runs only every five minutes.)
func TestAutoCompaction(t *testing.T) {
	p := launch(t, t.TempDir(), nil, "http", "--auto-compaction-retention=1s")
	p.await("successfully notified init daemon")
	p.get(http.DefaultClient, "POST", "/v3/kv/put", `{"key":"YQ==","value":"Yg=="}`)
	p.get(http.DefaultClient, "POST", "/v3/kv/put", `{"key":"YQ==","value":"Yw=="}`)
	p.await("completed auto periodic compaction")
	// The first compaction may target a revision sampled before the puts.
	for deadline := time.Now().Add(time.Minute); ; time.Sleep(50 * time.Millisecond) {
		code, body := p.get(http.DefaultClient, "POST", "/v3/kv/range", `{"key":"YQ==","revision":2}`)
		if strings.Contains(body, "required revision has been compacted") {
			break
		}
		if code != 200 || time.Now().After(deadline) {
			t.Fatalf("revision 2 was not compacted: %d %s", code, body)
		}
	}
	if _, body := p.get(http.DefaultClient, "POST", "/v3/kv/range", `{"key":"YQ=="}`); !strings.Contains(body, "Yw==") {
		t.Errorf("the current value is missing: %s", body)
	}
	p.stop(syscall.SIGTERM)
}
