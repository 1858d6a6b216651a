package launch

import (
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func wantEmpty(t *testing.T, dir string) {
	t.Helper()
	if left, err := os.ReadDir(dir); err != nil || len(left) > 0 {
		t.Errorf("left behind: %v, %v", left, err)
	}
}

func TestEveryMemberGetsTheFlagsAndTheEnvironment(t *testing.T) {
	cfg := Config{Count: 3, Flags: []string{"--flag"}, Env: []string{"A=b"}, Parent: t.TempDir(), Prefix: "test-"}
	c, err := New(cfg)
	must(t, err)
	if len(c.Members) != 3 || !strings.HasPrefix(c.Dir, filepath.Join(cfg.Parent, "test-")) {
		t.Errorf("%d members in %s", len(c.Members), c.Dir)
	}
	for _, d := range c.Members {
		if !slices.Equal(d.Extra, cfg.Flags) || !slices.Equal(d.Env, cfg.Env) || len(d.Others) != 2 {
			t.Errorf("%s has the flags %q, the environment %q and the peers %q", d.Name, d.Extra, d.Env, d.Others)
		}
	}
	must(t, c.Stop())
	wantEmpty(t, cfg.Parent)
}

func TestStopKeepsAGivenDirectory(t *testing.T) {
	c, err := New(Config{Count: 1, Dir: t.TempDir()})
	must(t, err)
	must(t, c.Stop())
	_, err = os.Stat(c.Dir)
	must(t, err)
}

func TestPortInUseLeavesNothingBehind(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	defer func() { _ = l.Close() }()
	parent := t.TempDir()
	_, err = New(Config{Count: 1, Port: l.Addr().(*net.TCPAddr).Port, Parent: parent})
	if err == nil || !strings.Contains(err.Error(), "--port") {
		t.Errorf("got %v, want advice on --port", err)
	}
	wantEmpty(t, parent)
}

func TestFailedStartLeavesNothingBehind(t *testing.T) {
	parent := t.TempDir()
	c, err := New(Config{Program: filepath.Join(parent, "missing"), Count: 3, Parent: parent, Logs: true})
	must(t, err)
	if c.StartWatched(t.Context()) == nil {
		t.Error("a missing program started")
	}
	wantEmpty(t, parent)
}
