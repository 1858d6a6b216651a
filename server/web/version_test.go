package web

import (
	"net/http"
	"testing"
)

// isolatedMember has restarted, and reaches no quorum.
type isolatedMember struct{ fakeMember }

func (*isolatedMember) Ready() <-chan struct{} { return nil }

func (*isolatedMember) Isolated() <-chan struct{} {
	closed := make(chan struct{})
	close(closed)
	return closed
}

// Load balancers check /version, which etcd serves only once it has joined.
func TestVersionFailsOnClientURLsWhileCallsAreLeftToOtherMembers(t *testing.T) {
	body := get(newWeb(&fakeMember{}, nil).Client(), http.MethodGet, "/version").Body.String()
	for name, c := range map[string]struct {
		member      Member
		othersServe bool
		want        int
	}{
		"healthy":              {&fakeMember{leader: 1}, true, http.StatusOK},
		"without a leader":     {&fakeMember{}, true, http.StatusOK},
		"isolated":             {&isolatedMember{}, true, http.StatusServiceUnavailable},
		"fenced":               {&fencedMember{}, true, http.StatusServiceUnavailable},
		"out of space":         {&fullMember{}, true, http.StatusServiceUnavailable},
		"isolated, like all":   {&isolatedMember{}, false, http.StatusOK},
		"out of space, as all": {&fullMember{}, false, http.StatusOK},
	} {
		w := newWeb(c.member, func(cfg *Config) { cfg.ServedElsewhere = func() bool { return c.othersServe } })
		r := get(w.Client(), http.MethodGet, "/version")
		if r.Code != c.want || r.Body.String() != body || r.Header().Get("Content-Type") != "application/json" {
			t.Errorf("%s: got %d %v %s, want %d %s", name, r.Code, r.Header(), r.Body, c.want, body)
		}
		if r := get(w.Peer(PeerConfig{Raft: http.NotFoundHandler()}), http.MethodGet, "/version"); r.Code != http.StatusOK {
			t.Errorf("%s: got %d on a peer URL", name, r.Code)
		}
	}
}
