package process

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

func TestOnlySnapshotTransfersAreDisturbed(t *testing.T) {
	peer := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if _, err := io.Copy(io.Discard, r.Body); err == nil {
			w.WriteHeader(http.StatusNoContent)
		}
	}))
	defer peer.Close()
	links := newLinks()
	defer links.Close()
	front, err := links.Front("m1", peer.URL)
	if err != nil {
		t.Fatal(err)
	}
	const broken = 0
	post := func(path string) int {
		response, err := peer.Client().Post(front+path, "", strings.NewReader(strings.Repeat("x", 4*brokenAfterBytes)))
		if err != nil {
			return broken
		}
		_ = response.Body.Close()
		return response.StatusCode
	}
	for fault, want := range map[SnapshotFault]int{
		SnapshotsPass: http.StatusNoContent, SnapshotsBreak: broken, SnapshotsRefused: http.StatusInternalServerError,
	} {
		links.DisturbSnapshots("m1", fault)
		if got := post("/raft"); got != http.StatusNoContent {
			t.Errorf("fault %d: a message got status %d", fault, got)
		}
		if got := post("/raft/snapshot"); got != want {
			t.Errorf("fault %d: a snapshot got status %d, want %d", fault, got, want)
		}
	}
	if got := links.DisturbedSnapshots("m1"); got != 2 {
		t.Errorf("%d disturbed transfers, want 2", got)
	}
}
