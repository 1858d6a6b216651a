package tune

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"go.uber.org/zap"

	"sluice/runtime/settings"
	"sluice/server/admin"
	"sluice/server/cli/cmdline"
	"sluice/server/report"
)

// run runs sluice tune without an environment.
func run(t *testing.T, args ...string) (code int, output string) {
	t.Helper()
	var out strings.Builder
	code, _ = cmdline.Run(t.Context(), Command(), args, nil, &out, &out)
	return code, out.String()
}

// remote is a member on another machine, with one setting. Root's password is "secret".
type remote struct {
	*httptest.Server
	size, requests atomic.Int64
	registry       *settings.Registry
}

// remotes starts members m1, m2 ... with the given starters. edit may change what they report of the cluster.
func remotes(t *testing.T, auth bool, edit func(*admin.Cluster), starters ...func(*httptest.Server)) []*remote {
	cluster := admin.Cluster{
		Report:     report.Report{Cluster: &report.Cluster{Self: "m1"}, Tuning: map[string]*report.Tuning{}},
		ClientURLs: map[string][]string{}, Auth: auth,
	}
	var members []*remote
	for i, start := range starters {
		r, name := &remote{}, "m"+string(rune('1'+i))
		registry := settings.New(settings.Config{})
		registry.Add(settings.Number("size", settings.Messages, 0, 10, "A size.", r.size.Load, r.size.Store))
		r.registry = registry
		handler := admin.Remote(admin.Config{
			Registry: registry, Logger: zap.NewNop(), AuthEnabled: func() bool { return auth },
			CheckPassword: func(_ context.Context, _, password string) error {
				if password != "secret" {
					return errors.New("wrong password")
				}
				return nil
			},
			Instance: func() string { return name }, Cluster: func(context.Context) admin.Cluster { return cluster },
		})
		r.Server = httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
			r.requests.Add(1)
			handler.ServeHTTP(w, req)
		}))
		start(r.Server)
		t.Cleanup(r.Close)
		cluster.ClientURLs[name] = []string{r.URL}
		cluster.Tuning[name] = &report.Tuning{Instance: name}
		cluster.Cluster.Members = append(cluster.Cluster.Members, report.Member{ID: name, Name: name, Reach: report.Live})
		members = append(members, r)
	}
	if edit != nil {
		edit(&cluster)
	}
	return members
}

var plain, secure = (*httptest.Server).Start, (*httptest.Server).StartTLS

func TestRootChangesRemoteMembers(t *testing.T) {
	m := remotes(t, true, nil, plain, plain)
	if code, out := run(t, "--cluster", "--endpoint", m[0].URL, "--user=root:wrong", "size=3"); code != 1 {
		t.Errorf("with a wrong password: exit code %d: %s", code, out)
	}
	code, out := run(t, "--cluster", "--endpoint", m[0].URL, "--user=root:secret", "size=4")
	if code != 0 || out != "m1: ok: size=4\nm2: ok: size=4\n" || m[0].size.Load() != 4 || m[1].size.Load() != 4 {
		t.Errorf("exit code %d: %s", code, out)
	}
}

func TestRemoteMembersAreReadOnlyWithoutAuthentication(t *testing.T) {
	m := remotes(t, false, nil, plain, plain)
	m[1].size.Store(7)
	code, out := run(t, "--cluster", "--endpoint", m[0].URL, "size=4")
	if code != 1 || !strings.Contains(out, "failed on 2 of 2") || m[0].size.Load() != 0 {
		t.Errorf("exit code %d: %s", code, out)
	}
	code, out = run(t, "--cluster", "--endpoint", m[0].URL)
	if want := "NAME  VALUE  MEMBERS\nsize  0      m1\nsize  7      m2\n"; code != 0 || out != want {
		t.Errorf("exit code %d:\n%swant\n%s", code, out, want)
	}
}

func TestCredentialsForHTTPSAreNotSentOverHTTP(t *testing.T) {
	m := remotes(t, true, nil, secure, plain, secure)
	code, out := run(t, "--cluster", "--endpoint", m[0].URL, "--insecure-skip-tls-verify", "--user=root:secret", "size=4")
	if code != 1 || !strings.Contains(out, "plain HTTP") || m[1].requests.Load() != 0 || m[2].size.Load() == 4 {
		t.Errorf("exit code %d, %d requests over HTTP: %s", code, m[1].requests.Load(), out)
	}
	redirect := httptest.NewTLSServer(http.RedirectHandler(m[1].URL+admin.Path, http.StatusTemporaryRedirect))
	defer redirect.Close()
	code, out = run(t, "--endpoint", redirect.URL, "--insecure-skip-tls-verify", "--user=root:secret")
	if code != 1 || m[1].requests.Load() != 0 {
		t.Errorf("redirect: exit code %d, %d requests over HTTP: %s", code, m[1].requests.Load(), out)
	}
}

func TestURLThatLeadsToAnotherMemberIsAFailure(t *testing.T) {
	m := remotes(t, true, func(c *admin.Cluster) { c.ClientURLs["m2"] = c.ClientURLs["m1"] }, plain, plain)
	code, out := run(t, "--cluster", "--endpoint", m[0].URL, "--user=root:secret", "-o", "json", "size=4")
	var results []result
	if err := json.NewDecoder(strings.NewReader(out)).Decode(&results); err != nil || code != 1 {
		t.Fatalf("exit code %d, %v: %s", code, err, out)
	}
	if results[0].Error != "" || !strings.Contains(results[1].Error, "another member") {
		t.Errorf("%+v", results)
	}
}

func TestURLThatLeadsToAnotherServerIsAFailure(t *testing.T) {
	for _, auth := range []bool{true, false} {
		var gotCredentials atomic.Bool
		other := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			gotCredentials.Store(r.Header.Get("Authorization") != "")
			_, _ = w.Write([]byte(`{"settings": []}`))
		}))
		t.Cleanup(other.Close)
		m := remotes(t, auth, func(c *admin.Cluster) { c.ClientURLs["m2"] = []string{other.URL} }, plain, plain)
		code, out := run(t, "--cluster", "--endpoint", m[0].URL, "--user=root:secret")
		if code != 1 || !strings.Contains(out, "another server") || gotCredentials.Load() != auth {
			t.Errorf("auth %t: exit code %d, credentials sent: %t: %s", auth, code, gotCredentials.Load(), out)
		}
	}
}

func TestCommandHasTheFlagsAndNoSecret(t *testing.T) {
	c, err := NewClient(Target{
		Endpoints: []string{"https://host:2379"}, User: "admin", Password: "secret", Flags: []string{"--cacert", "ca.pem"},
	})
	if err != nil {
		t.Fatal(err)
	}
	want := "sluice tune --cluster --endpoint https://host:2379 --user admin --cacert ca.pem a=1"
	if got := c.Command("a=1"); got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestMemberNamesCannotControlTheTerminal(t *testing.T) {
	m := remotes(t, true, func(c *admin.Cluster) {
		c.Cluster.Members[0].Name = "m\x1b[31m\n"
		c.Cluster.Members[1].Reach, c.Cluster.Members[1].Why = report.Late, "\x1b[2J"
		delete(c.Tuning, "m2")
	}, plain, plain)
	for _, argument := range []string{"size", "size=4"} {
		_, out := run(t, "--cluster", "--endpoint", m[0].URL, "--user=root:secret", argument)
		if strings.Contains(out, "\x1b") || !strings.Contains(out, `m\x1b[31m\n`) {
			t.Errorf("%s: %q", argument, out)
		}
	}
}
