package web

import (
	"context"
	"encoding/hex"
	"errors"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"sluice/stages/apply/members"
	"sluice/stages/apply/mvcc"
	"sluice/stages/expire"
)

// fakeSide is a member of cluster abc; err, if set, is what every method fails with.
type fakeSide struct {
	err   error
	late  bool
	token string // of the last promotion
}

func (f *fakeSide) PeerMembers() []PeerMember {
	return []PeerMember{
		{ID: 7, Name: "a", PeerURLs: []string{"http://a:1"}, ClientURLs: []string{"http://a:2"}},
		{ID: 1<<64 - 1, PeerURLs: []string{"http://b:1"}, IsLearner: true},
	}
}

func (f *fakeSide) PromoteLearner(_ context.Context, id uint64, token string) ([]PeerMember, error) {
	f.token = token
	if f.err != nil {
		return nil, f.err
	}
	return []PeerMember{{ID: id, PeerURLs: []string{"http://b:1"}}}, nil
}

func (f *fakeSide) CaughtUp(context.Context) error {
	if f.late {
		return context.DeadlineExceeded
	}
	return nil
}

func (f *fakeSide) RenewLease(_ context.Context, id int64) (int64, error) { return 300, f.err }

func (f *fakeSide) LeaseTimeToLive(_ context.Context, id int64) (granted, remaining int64, err error) {
	return 1000, 999, f.err
}
func (f *fakeSide) LeaseKeys(context.Context, int64) ([][]byte, error) {
	return [][]byte{[]byte("b")}, nil
}
func (f *fakeSide) DowngradeEnabled(context.Context) (bool, error) { return f.err == nil, f.err }
func (f *fakeSide) HashKV(_ context.Context, rev int64) (PeerHash, error) {
	return PeerHash{Revision: 9, Hash: 2776257294, CompactRevision: -1, HashRevision: 6}, f.err
}

func ask(h http.Handler, method, target, body string, headers ...string) *httptest.ResponseRecorder {
	r := httptest.NewRequest(method, target, strings.NewReader(body))
	for i := 0; i < len(headers); i += 2 {
		r.Header.Set(headers[i], headers[i+1])
	}
	w := httptest.NewRecorder()
	h.ServeHTTP(w, r)
	return w
}

func unhex(s string) string {
	b, err := hex.DecodeString(s)
	if err != nil {
		panic(err)
	}
	return string(b)
}

// The answers on the peer URLs, as etcd 3.7.3 gives them.
//
// Rule: contract/disk-and-peer.md sections 11.2, 11.9 and 13.
func TestPeer(t *testing.T) {
	one := unhex("0884ae84fb90c6e8c637") // LeaseKeepAliveRequest and LeaseTimeToLiveRequest alike
	long := strings.Repeat("x", peerBodyMax+1)
	for _, c := range []struct {
		name, method, target, body string
		side                       fakeSide
		code                       int
		want                       string
		allow                      string
	}{
		{"members", "GET", "/members", "", fakeSide{}, 200,
			`[{"id":7,"peerURLs":["http://a:1"],"name":"a","clientURLs":["http://a:2"]},` +
				`{"id":18446744073709551615,"peerURLs":["http://b:1"],"isLearner":true}]` + "\n", ""},
		{"members by POST", "POST", "/members", "", fakeSide{}, 405, "Method Not Allowed\n", "GET"},
		{"no such page", "GET", "/members/", "", fakeSide{}, 404, "404 page not found\n", ""},
		{"version", "GET", "/version", "", fakeSide{}, 200,
			`{"etcdserver":"3.7.3","etcdcluster":"3.7.0","storage":"3.7.0"}`, ""},
		{"health is for clients", "GET", "/health", "", fakeSide{}, 404, "404 page not found\n", ""},

		{"promote", "POST", "/members/promote/8", "", fakeSide{}, 200, `[{"id":8,"peerURLs":["http://b:1"]}]` + "\n", ""},
		{"promote by GET", "GET", "/members/promote/8", "", fakeSide{}, 405, "Method Not Allowed\n", "POST"},
		{"promote no number", "POST", "/members/promote/zz", "", fakeSide{}, 404, "member zz not found in cluster\n", ""},
		{"promote nothing", "POST", "/members/promote/", "", fakeSide{}, 404, "member  not found in cluster\n", ""},
		{"promote nobody", "POST", "/members/promote/1", "", fakeSide{err: members.ErrIDNotFound}, 404,
			"membership: ID not found\n", ""},
		{"promote a voter", "POST", "/members/promote/1", "", fakeSide{err: members.ErrNotLearner}, 412,
			"membership: can only promote a learner member\n", ""},
		{"promote too early", "POST", "/members/promote/1", "", fakeSide{err: members.ErrLearnerNotReady}, 412,
			"etcdserver: can only promote a learner member which is in sync with leader\n", ""},
		{"promote fails", "POST", "/members/promote/1", "", fakeSide{err: errors.New("secret")}, 500,
			`{"message":"Internal Server Error"}`, ""},

		{"downgrade", "GET", "/downgrade/enabled", "", fakeSide{}, 200, "true", ""},
		{"downgrade by PUT", "PUT", "/downgrade/enabled", "", fakeSide{}, 405, "Method Not Allowed\n", "GET"},
		{"no quorum", "GET", "/downgrade/enabled", "", fakeSide{err: context.DeadlineExceeded}, 500,
			"failed linearized read: context deadline exceeded\n", ""},

		{"hash", "GET", "/members/hashkv", `{"revision":6}`, fakeSide{}, 200,
			`{"header":{"revision":9},"hash":2776257294,"compact_revision":-1,"hash_revision":6}`, ""},
		{"hash of nothing", "GET", "/members/hashkv", "", fakeSide{}, 400, "error unmarshalling request\n", ""},
		{"hash of a text", "GET", "/members/hashkv", `{"revision":"6"}`, fakeSide{}, 400, "error unmarshalling request\n", ""},
		{"hash of the future", "GET", "/members/hashkv", `{"revision":60}`, fakeSide{err: mvcc.ErrFutureRev}, 400,
			"mvcc: required revision is a future revision\n", ""},
		{"hash by POST", "POST", "/members/hashkv", `{}`, fakeSide{}, 405, "Method Not Allowed\n", "GET"},

		{"renew", "POST", "/leases", one, fakeSide{}, 200, unhex("10") + one[1:] + unhex("18ac02"), ""},
		{"renew by GET", "GET", "/leases", one, fakeSide{}, 405, "Method Not Allowed\n", ""},
		{"renew garbage", "POST", "/leases", "zzzz", fakeSide{}, 400, "error unmarshalling request\n", ""},
		{"renew at length", "POST", "/leases", long, fakeSide{}, 413, "request body too large\n", ""},
		{"renew nothing", "POST", "/leases", one, fakeSide{err: expire.ErrNotFound}, 404, "lease not found\n", ""},
		{"renew elsewhere", "POST", "/leases", one, fakeSide{err: expire.ErrNotPrimary}, 400, "not a primary lessor\n", ""},
		{"renew too early", "POST", "/leases", one, fakeSide{late: true}, 408,
			"waiting for node to catch up its applied index has timed out\n", ""},
		{"time to live", "POST", "/leases/internal", unhex("0a0a") + one, fakeSide{}, 200,
			unhex("0a120a0010") + one[1:] + unhex("18e70720e807"), ""},
		{"time to live with keys", "POST", "/leases/internal", unhex("0a0c") + one + unhex("1001"), fakeSide{}, 200,
			unhex("0a150a0010") + one[1:] + unhex("18e70720e8072a0162"), ""},
		{"time to live of nothing", "POST", "/leases/internal", "", fakeSide{}, 400, "error unmarshalling request\n", ""},
		{"time to live elsewhere", "POST", "/leases/internal", unhex("0a0a") + one, fakeSide{err: expire.ErrNotPrimary}, 500,
			"not a primary lessor\n", ""},
	} {
		t.Run(c.name, func(t *testing.T) {
			h := newWeb(&fakeMember{leader: 1, cluster: "3.7.0"}, nil).Peer(PeerConfig{ClusterID: 0xabc, Side: &c.side})
			w := ask(h, c.method, c.target, c.body)
			if w.Code != c.code || w.Body.String() != c.want || w.Header().Get("Allow") != c.allow {
				t.Errorf("%d %q, Allow %q\nwant %d %q, %q", w.Code, w.Body, w.Header().Get("Allow"), c.code, c.want, c.allow)
			}
			id := w.Header().Get("X-Etcd-Cluster-ID")
			about := strings.HasPrefix(c.target, "/members") || strings.HasPrefix(c.target, "/downgrade")
			if told := id == "abc"; told != (about && (w.Code == 200 || w.Code == 404 && c.method == "POST" ||
				w.Code == 412 || w.Code == 500)) {
				t.Errorf("cluster id %q", id)
			}
		})
	}
}

// The caller's token is passed on, and a hash is only for members of the same cluster.
func TestPeerHeaders(t *testing.T) {
	side := &fakeSide{}
	h := newWeb(&fakeMember{leader: 1}, nil).Peer(PeerConfig{ClusterID: 0xabc, Side: side})
	if ask(h, "POST", "/members/promote/8", "", "Authorization", "name.7"); side.token != "name.7" {
		t.Errorf("token %q", side.token)
	}
	for id, code := range map[string]int{"abc": 200, "abd": 412} {
		if w := ask(h, "GET", "/members/hashkv", "{}", "X-Etcd-Cluster-ID", id); w.Code != code {
			t.Errorf("hash for cluster %s: %d %s", id, w.Code, w.Body)
		}
	}
}

// What is below /raft goes to the network.
func TestPeerRaft(t *testing.T) {
	raft := http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusTeapot) })
	h := newWeb(&fakeMember{}, nil).Peer(PeerConfig{ClusterID: 0xabc, Side: &fakeSide{}, Raft: raft})
	for target, code := range map[string]int{
		"/raft": 418, "/raft/probing": 418, "/raft/stream/msgapp/1": 418, "/rafting": 404,
	} {
		if w := ask(h, "GET", target, ""); w.Code != code {
			t.Errorf("%s: %d, want %d", target, w.Code, code)
		}
	}
}
