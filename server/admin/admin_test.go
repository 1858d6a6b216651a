package admin

import (
	"context"
	"encoding/json"
	"errors"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"go.uber.org/zap"

	"sluice/internal/datadir"
	"sluice/runtime/settings"
	"sluice/server/admin/adminsocket"
)

// bench is the handlers over one setting.
type bench struct {
	Config
	auth bool
	size int64
}

func newBench() *bench {
	b := &bench{size: 5}
	b.Registry = settings.New(settings.Config{})
	b.Registry.Add(settings.Number("size", settings.Messages, 1, 10, "A size.",
		func() int64 { return b.size }, func(n int64) { b.size = n }))
	b.Config = Config{
		Registry: b.Registry, Logger: zap.NewNop(), AuthEnabled: func() bool { return b.auth },
		CheckToken: func(_ context.Context, token string) error {
			if token != "root.7" {
				return errors.New("invalid token")
			}
			return nil
		},
		CheckPassword: func(_ context.Context, name, password string) error {
			if name != "root" || password != "secret" {
				return errors.New("wrong password")
			}
			return nil
		},
	}
	return b
}

func (b *bench) call(h http.Handler, method, body string, header ...string) (int, Answer) {
	r := httptest.NewRequest(method, "http://member:2379"+Path, strings.NewReader(body))
	for i := 0; i < len(header); i += 2 {
		r.Header.Set(header[i], header[i+1])
	}
	w := httptest.NewRecorder()
	h.ServeHTTP(w, r)
	var a Answer
	if err := json.Unmarshal(w.Body.Bytes(), &a); err != nil {
		a.Error = "no JSON: " + w.Body.String()
	}
	return w.Code, a
}

// Who may see and change what, over the socket and over a client URL.
func TestAccess(t *testing.T) {
	const put = `{"size": 7}`
	for _, c := range []struct {
		name        string
		local, auth bool
		method      string
		header      []string
		code        int
		size        int64
	}{
		{"socket looks", true, false, "GET", nil, 200, 5},
		{"socket changes", true, false, "PUT", nil, 200, 7},
		{"socket changes with auth", true, true, "PUT", nil, 200, 7},
		{"socket, foreign page", true, false, "PUT", []string{"Origin", "http://evil"}, 403, 5},
		{"client looks", false, false, "GET", nil, 200, 5},
		{"client changes", false, false, "PUT", nil, 403, 5},
		{"client looks with auth", false, true, "GET", nil, 401, 5},
		{"client changes with auth", false, true, "PUT", nil, 401, 5},
		{"wrong token", false, true, "PUT", []string{"Authorization", "Bearer alice.3"}, 401, 5},
		{"root's token", false, true, "PUT", []string{"Authorization", "Bearer root.7"}, 200, 7},
		{"root's token as etcd's clients send it", false, true, "PUT", []string{"Authorization", "root.7"}, 200, 7},
		{"root's password", false, true, "PUT", []string{"Authorization", "Basic cm9vdDpzZWNyZXQ="}, 200, 7},
		{"wrong password", false, true, "PUT", []string{"Authorization", "Basic cm9vdDpndWVzcw=="}, 401, 5},
		{"token, foreign page", false, true, "GET",
			[]string{"Authorization", "root.7", "Origin", "http://member:2380"}, 403, 5},
		{"token, cross-site", false, true, "GET", []string{"Authorization", "root.7", "Sec-Fetch-Site", "cross-site"}, 403, 5},
		{"opaque origin", false, true, "GET", []string{"Authorization", "root.7", "Origin", "null"}, 403, 5},
		{"own page", false, true, "PUT", []string{"Authorization", "root.7", "Origin", "http://member:2379"}, 200, 7},
		{"preflight", false, false, "OPTIONS", []string{"Origin", "http://evil"}, 403, 5},
		{"another method", true, false, "PATCH", nil, 405, 5},
		{"a check", true, false, "POST", nil, 200, 5},
		{"a check from afar", false, false, "POST", nil, 403, 5},
	} {
		t.Run(c.name, func(t *testing.T) {
			b := newBench()
			b.auth = c.auth
			h := Remote(b.Config)
			if c.local {
				h = Local(b.Config)
			}
			code, a := b.call(h, c.method, put, c.header...)
			if code != c.code || b.size != c.size {
				t.Errorf("status %d, size %d; want %d, %d: %+v", code, b.size, c.code, c.size, a)
			}
			if (code == 200) != (a.Error == "") || (code == 200 && c.method != "POST") != (len(a.Settings) == 1) {
				t.Errorf("status %d with %+v", code, a)
			}
		})
	}
}

// A body that is not what is wanted changes nothing, and is told what is.
func TestBadBodies(t *testing.T) {
	for body, says := range map[string]string{
		``: "want an object", `[]`: "want an object", `{"size": 7} {}`: "unexpected data", `{"size": [7]}`: "size: want",
		`{"size": 11}`: "1 to 10", `{"size": 7, "nothing": 1}`: `unknown setting "nothing"`,
		`{"size": "` + strings.Repeat("7", bodyMax) + `"}`: "too large",
	} {
		b := newBench()
		if code, a := b.call(Local(b.Config), "PUT", body); code != 400 || !strings.Contains(a.Error, says) || b.size != 5 {
			t.Errorf("%.40q: status %d, size %d, %q; want it to say %q", body, code, b.size, a.Error, says)
		}
	}
}

// A socket that a dead process left is replaced; a file that is none stays.
func TestListen(t *testing.T) {
	dir := t.TempDir()
	path := filepath.Join(dir, datadir.AdminLink)
	left, err := net.ListenUnix("unix", &net.UnixAddr{Name: path, Net: "unix"})
	if err != nil {
		t.Fatal(err)
	}
	left.SetUnlinkOnClose(false)
	left.Close()
	l, err := (adminsocket.Options{DataDir: dir}).Listen(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	info, err := os.Stat(path)
	if err != nil || info.Mode().Perm() != 0o600 {
		t.Errorf("the socket is %v, %v", info, err)
	}
	server := &http.Server{ConnContext: WithCaller, Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Write([]byte(callerOf(r.Context())))
	})}
	go server.Serve(l)
	defer server.Close()
	client := &http.Client{Transport: &http.Transport{
		DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) { return adminsocket.Dial(ctx, dir) },
	}}
	resp, err := client.Get("http://x/")
	if err != nil {
		t.Fatal(err)
	}
	resp.Body.Close()

	other := t.TempDir()
	if err := os.WriteFile(filepath.Join(other, datadir.AdminLink), []byte("mine"), 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := (adminsocket.Options{DataDir: other}).Listen(t.Context()); err == nil || !strings.Contains(err.Error(), "not a socket") {
		t.Errorf("in place of a file: %v", err)
	}
	if text, err := os.ReadFile(filepath.Join(other, datadir.AdminLink)); err != nil || string(text) != "mine" {
		t.Errorf("the file is %q, %v", text, err)
	}
	if _, err := (adminsocket.Options{DataDir: filepath.Join(dir, strings.Repeat("x", 108))}).Listen(t.Context()); err == nil ||
		!strings.Contains(err.Error(), "at most") {
		t.Errorf("a long path: %v", err)
	}
}
