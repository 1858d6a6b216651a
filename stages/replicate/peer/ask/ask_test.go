package ask

import (
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"sluice/tests/testkit/bubble"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.uber.org/goleak"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// member answers as a member does; it notes what it was asked.
func member(t *testing.T, status int, header http.Header, body []byte, asked func(*http.Request, []byte)) string {
	t.Helper()
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		b, err := io.ReadAll(r.Body)
		if err != nil {
			t.Error(err)
		}
		if asked != nil {
			asked(r, b)
		}
		for k, v := range header {
			w.Header()[k] = v
		}
		w.WriteHeader(status)
		_, _ = w.Write(body)
	}))
	t.Cleanup(s.Close)
	return s.URL
}

func client(t *testing.T) (*Client, context.Context) {
	c := New(Config{Cluster: 0xc1})
	t.Cleanup(c.Close)
	return c, t.Context()
}

func must(t *testing.T, m proto.Message) []byte {
	t.Helper()
	b, err := proto.Marshal(m)
	if err != nil {
		t.Fatal(err)
	}
	return b
}

// TestAnswers: every question in the form of contract/disk-and-peer.md 11.9, and what its answer means.
func TestAnswers(t *testing.T) {
	c, ctx := client(t)
	check := func(method, path string) func(*http.Request, []byte) {
		return func(r *http.Request, _ []byte) {
			if r.Method != method || r.URL.Path != path {
				t.Errorf("asked %s %s, want %s %s", r.Method, r.URL.Path, method, path)
			}
		}
	}
	u := member(t, 200, nil, []byte(`{"etcdserver":"3.7.3","etcdcluster":"not_decided","storage":"3.7.0"}`),
		check("GET", "/version"))
	if s, cl, err := c.Version(ctx, []string{u}); err != nil || s != "3.7.3" || cl != "not_decided" {
		t.Errorf("version %s %s %v", s, cl, err)
	}
	u = member(t, 200, http.Header{"X-Etcd-Cluster-Id": {"c3304fcae129e762"}},
		[]byte(`[{"id":7234012953391910814,"peerURLs":["http://a"],"name":"m1","clientURLs":["http://b"]}]`+"\n"),
		check("GET", "/members"))
	id, ms, err := c.Cluster(ctx, []string{u})
	if err != nil || id != 0xc3304fcae129e762 || len(ms) != 1 || ms[0].ID != 7234012953391910814 || ms[0].Name != "m1" {
		t.Errorf("cluster %x %+v %v", id, ms, err)
	}
	if enabled, err := c.DowngradeEnabled(ctx, []string{member(t, 200, nil, []byte("true"), nil)}); err != nil || !enabled {
		t.Errorf("downgrade %v %v", enabled, err)
	}
	u = member(t, 200, nil, must(t, &pb.LeaseKeepAliveResponse{ID: 5, TTL: 300}), func(r *http.Request, b []byte) {
		check("POST", "/leases")(r, b)
		var req pb.LeaseKeepAliveRequest
		if err := proto.Unmarshal(b, &req); err != nil || req.ID != 5 || r.Header.Get("Content-Type") != protobuf {
			t.Errorf("renewal %v %v %v", &req, err, r.Header)
		}
	})
	if ttl, err := c.Renew(ctx, []string{u}, 5); err != nil || ttl != 300 {
		t.Errorf("renewed %d %v", ttl, err)
	}
	inner := must(t, &pb.LeaseTimeToLiveResponse{Header: &pb.ResponseHeader{}, ID: 5, TTL: 9, GrantedTTL: 10})
	u = member(t, 200, nil, protowire.AppendBytes([]byte{0x0a}, inner), func(r *http.Request, b []byte) {
		check("POST", "/leases/internal")(r, b)
		if string(b) != "\x0a\x02\x08\x05" {
			t.Errorf("asked %x", b)
		}
	})
	if granted, left, err := c.TimeToLive(ctx, []string{u}, 5); err != nil || granted != 10 || left != 9 {
		t.Errorf("time to live %d %d %v", granted, left, err)
	}
	u = member(t, 200, nil, []byte(`[{"id":3,"peerURLs":["http://a"]}]`), func(r *http.Request, b []byte) {
		check("POST", "/members/promote/255")(r, b)
		if r.Header.Get("Authorization") != "token" {
			t.Error("no token")
		}
	})
	if ms, err := c.Promote(ctx, []string{u}, 255, "token"); err != nil || len(ms) != 1 {
		t.Errorf("promoted %v %v", ms, err)
	}
	u = member(t, 200, nil, []byte(`{"header":{"revision":9},"hash":2776257294,"compact_revision":-1,"hash_revision":6}`),
		func(r *http.Request, b []byte) {
			check("GET", "/members/hashkv")(r, b)
			if string(b) != `{"revision":6}` || r.Header.Get("X-Etcd-Cluster-Id") != "c1" {
				t.Errorf("asked %s %v", b, r.Header)
			}
		})
	if h, err := c.HashKV(ctx, []string{u}, 6); err != nil || h != (Hash{9, 6, -1, 2776257294}) {
		t.Errorf("hash %+v %v", h, err)
	}
}

// TestRefusals: the texts of other members become errors that can be told apart.
func TestRefusals(t *testing.T) {
	c, ctx := client(t)
	renew := func(u string) error { _, err := c.Renew(ctx, []string{u}, 1); return err }
	promote := func(u string) error { _, err := c.Promote(ctx, []string{u}, 1, ""); return err }
	hash := func(u string) error { _, err := c.HashKV(ctx, []string{u}, 1); return err }
	for _, x := range []struct {
		code int
		text string
		ask  func(string) error
		want error
	}{
		{404, "lease not found\n", renew, ErrLeaseNotFound},
		{400, "not a primary lessor\n", renew, ErrNotLeader},
		{408, "waiting for node to catch up its applied index has timed out\n", renew, ErrTimeout},
		{404, "membership: ID not found\n", promote, ErrMemberNotFound},
		{404, "member 1 not found in cluster\n", promote, ErrMemberNotFound},
		{412, "membership: can only promote a learner member\n", promote, ErrNotLearner},
		{412, "etcdserver: can only promote a learner member which is in sync with leader\n", promote, ErrNotReady},
		{400, "mvcc: required revision is a future revision\n", hash, ErrFutureRevision},
		{400, "mvcc: required revision has been compacted\n", hash, ErrCompacted},
		{412, "cluster ID mismatch\n", hash, nil},
		{500, `{"message":"Internal Server Error"}`, promote, nil},
	} {
		err := x.ask(member(t, x.code, nil, []byte(x.text), nil))
		var status *StatusError
		if !errors.As(err, &status) || status.Code != x.code || x.want != nil && !errors.Is(err, x.want) {
			t.Errorf("%d %q: %v, want %v", x.code, x.text, err, x.want)
		}
	}
}

// TestNextURL: a URL where nobody answers is no answer; malformed answers are errors.
func TestNextURL(t *testing.T) {
	c, ctx := client(t)
	silent := httptest.NewServer(nil)
	silent.Close()
	u := member(t, 200, nil, []byte(`{"etcdserver":"3.7.3"}`), nil)
	if s, _, err := c.Version(ctx, []string{"ftp://x", silent.URL, u}); err != nil || s != "3.7.3" {
		t.Errorf("%s %v", s, err)
	}
	if _, _, err := c.Version(ctx, []string{silent.URL}); !errors.Is(err, ErrNoAnswer) {
		t.Errorf("%v", err)
	}
	if _, _, err := c.Version(ctx, nil); !errors.Is(err, ErrNoAnswer) {
		t.Errorf("%v", err)
	}
	garbage := []string{member(t, 200, nil, []byte("\xff\xff"), nil)}
	for name, ask := range map[string]func() error{
		"version":   func() error { _, _, err := c.Version(ctx, garbage); return err },
		"cluster":   func() error { _, _, err := c.Cluster(ctx, garbage); return err },
		"downgrade": func() error { _, err := c.DowngradeEnabled(ctx, garbage); return err },
		"renew":     func() error { _, err := c.Renew(ctx, garbage, 1); return err },
		"ttl":       func() error { _, _, err := c.TimeToLive(ctx, garbage, 1); return err },
		"promote":   func() error { _, err := c.Promote(ctx, garbage, 1, ""); return err },
		"hash":      func() error { _, err := c.HashKV(ctx, garbage, 1); return err },
	} {
		if ask() == nil {
			t.Errorf("%s took garbage", name)
		}
	}
	empty := member(t, 200, http.Header{"X-Etcd-Cluster-Id": {"c1"}}, []byte("[]"), nil)
	if _, _, err := c.Cluster(ctx, []string{empty}); err == nil {
		t.Error("took an empty list of members")
	}
	nameless := member(t, 200, nil, []byte(`[{"id":1}]`), nil)
	if _, _, err := c.Cluster(ctx, []string{nameless}); err == nil {
		t.Error("took members of no cluster")
	}
}

// Who is silent delays the next by the patience, who fails by nothing, and who is slow is still heard.
func TestFirst(t *testing.T) {
	const refuses, silent = -1, time.Hour
	for _, c := range []struct {
		takes []time.Duration
		first int // -1: none
		after time.Duration
	}{
		{nil, -1, 0},
		{[]time.Duration{9, 0}, 0, 9},
		{[]time.Duration{silent, refuses, 3}, 2, 13},
		{[]time.Duration{50, silent, refuses}, 0, 50},
		{[]time.Duration{refuses, refuses}, -1, 0},
		{[]time.Duration{silent, silent}, -1, 100},
	} {
		bubble.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), 100)
			defer cancel()
			began := time.Now()
			first, err := First(ctx, len(c.takes), 10, func(ctx context.Context, i int) (int, error) {
				if c.takes[i] == refuses {
					return 0, io.EOF
				}
				select {
				case <-time.After(c.takes[i]):
					return i, nil
				case <-ctx.Done():
					return 0, ctx.Err()
				}
			})
			if err != nil {
				first = -1
			}
			if first != c.first || time.Since(began) != c.after {
				t.Errorf("%v: %d after %v, %v", c.takes, first, time.Since(began), err)
			}
		})
	}
}

// A URL that accepts and says nothing holds up one question, and not those after it.
func TestSilentURL(t *testing.T) {
	mute, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer mute.Close()
	urls := []string{"http://" + mute.Addr().String(), member(t, 200, nil, []byte("null"), nil)}
	c, ctx := client(t)
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	if _, _, err := c.Version(ctx, urls); err != nil {
		t.Errorf("a question that may be asked twice: %v", err)
	}
	if _, err := c.Promote(ctx, urls, 1, ""); err != nil {
		t.Errorf("after an answer: %v", err)
	}
	c, _ = client(t)
	short, cancel := context.WithTimeout(ctx, 2*urlPatience)
	defer cancel()
	if _, err := c.Promote(short, urls, 1, ""); !errors.Is(err, ErrNoAnswer) {
		t.Errorf("a promotion was under way twice: %v", err)
	}
	if _, err := c.Promote(ctx, urls, 1, ""); err != nil {
		t.Errorf("after a silence: %v", err)
	}
}
