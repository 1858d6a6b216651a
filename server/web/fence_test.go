package web

import (
	"context"
	"errors"
	"net/http"
	"strings"
	"testing"
)

// fencedMember is fenced, and its database cannot be read.
type fencedMember struct{ fakeMember }

func (*fencedMember) Fenced() error                    { return errors.New("member is fenced: data differs") }
func (*fencedMember) Read(context.Context, bool) error { return errors.New("damaged page") }

func TestFencedMemberIsLiveButNotReady(t *testing.T) {
	w := newWeb(&fencedMember{fakeMember{leader: 1}}, nil)
	for target, passes := range map[string]bool{
		"/livez": true, "/livez/serializable_read": true, "/health?exclude=NOSPACE&serializable=true": true,
		"/metrics": true,

		"/health": false, "/health?exclude=CORRUPT": false, "/readyz": false, "/readyz?exclude=data_corruption": false,
		"/readyz/data_corruption": false, "/readyz/serializable_read": false, "/readyz/linearizable_read": false,
	} {
		for _, h := range []http.Handler{w.Client(), w.Metrics()} {
			r := get(h, http.MethodGet, target)
			refused := r.Code == http.StatusServiceUnavailable && strings.Contains(r.Body.String(), "data differs")
			if passes && r.Code != http.StatusOK || !passes && !refused {
				t.Errorf("%s: %d %s", target, r.Code, r.Body)
			}
		}
	}
}

func TestFencedMemberRefusesPeerRequestsForItsData(t *testing.T) {
	raft := http.HandlerFunc(func(http.ResponseWriter, *http.Request) {})
	h := newWeb(&fencedMember{}, nil).Peer(PeerConfig{Raft: raft}) // using the nil Side would panic
	for request, want := range map[string]int{
		"GET /version": 200, "POST /raft": 200, "POST /members/promote/1": 503,
		"GET /members/hashkv": 503, "GET /downgrade/enabled": 503, "POST /leases": 503, "POST /leases/internal": 503,
	} {
		method, target, _ := strings.Cut(request, " ")
		if r := get(h, method, target); r.Code != want {
			t.Errorf("%s: got %d, want %d", request, r.Code, want)
		}
	}
}

type fullMember struct{ fakeMember }

func (*fullMember) KeepingUp() context.Context {
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	return ctx
}

func TestMemberWithAFullVolumeIsLiveButEndsJSONConnections(t *testing.T) {
	gateway := func(c *Config) { c.Gateway = http.NotFoundHandler() }
	full, sound := newWeb(&fullMember{fakeMember{leader: 1}}, gateway), newWeb(&fakeMember{leader: 1}, gateway)
	for target, want := range map[string]string{
		"/livez": "ok", "/readyz/serializable_read": "ok", "/health?serializable=true": `"health":"true"`,
		"/health": "RANGE ERROR:etcdserver: member is out of disk space",
		"/readyz": "[-]linearizable_read failed: etcdserver: member is out of disk space",
	} {
		if r := get(full.Client(), http.MethodGet, target); !strings.Contains(r.Body.String(), want) {
			t.Errorf("%s: %d %s", target, r.Code, r.Body)
		}
	}
	for w, want := range map[*Web]string{full: "close", sound: ""} {
		if got := get(w.Client(), http.MethodPost, "/v3/kv/put").Header().Get("Connection"); got != want {
			t.Errorf("the header Connection is %q, want %q", got, want)
		}
	}
}
