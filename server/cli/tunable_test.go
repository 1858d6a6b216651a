package cli

import (
	"cmp"
	"encoding/json"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"sluice/internal/datadir"
	"sluice/runtime/settings"
)

// tune runs sluice tune in the daemon's directory.
func (p *process) tune(args ...string) (code int, stdout, stderr string) {
	p.t.Helper()
	cmd := command(p.t, p.dir, []string{"ETCD_DATA_DIR=data"}, append([]string{"tune"}, args...)...)
	var out, errs strings.Builder
	cmd.Stdout, cmd.Stderr = &out, &errs
	if err := cmd.Run(); err != nil && cmd.ProcessState == nil {
		p.t.Fatal(err)
	}
	return cmd.ProcessState.ExitCode(), out.String(), errs.String()
}

// setting reads one setting with sluice tune.
func (p *process) setting(name string) settings.Value {
	p.t.Helper()
	code, stdout, stderr := p.tune("-o", "json", name)
	var list []settings.Value
	if err := json.Unmarshal([]byte(stdout), &list); code != 0 || err != nil || len(list) != 1 {
		p.t.Fatalf("exit code %d, %q, %q: %v", code, stdout, stderr, err)
	}
	return list[0]
}

// sluice tune shows each setting with its origin, and changes and logs several at once. An invalid change is reported
// and has no effect.
func TestTune(t *testing.T) {
	p := launch(t, t.TempDir(), []string{"ETCD_MAILBOX_WATCH=77"}, "http",
		"--mailbox-propose=123", "--tune=batch-propose=99,commit-apply-gap=4000", "--metrics=extensive")
	p.await("successfully notified init daemon")
	for name, want := range map[string]settings.Value{
		"mailbox-propose":  {Value: "123", Origin: settings.FromFlag},
		"mailbox-watch":    {Value: "77", Origin: settings.FromEnvironment},
		"mailbox-persist":  {Value: "64", Origin: settings.FromDefault},
		"batch-propose":    {Value: "99", Origin: settings.FromFlag},
		"commit-apply-gap": {Value: "4000", Origin: settings.FromFlag},
	} {
		if got := p.setting(name); got.Value != want.Value || got.Origin != want.Origin || got.At != nil {
			t.Errorf("%s is %+v, want %s from %s", name, got, want.Value, want.Origin)
		}
	}
	if code, stdout, stderr := p.tune("mailbox-persist=9", "raft-uncommitted-bytes=1MiB"); code != 0 ||
		!strings.Contains(stdout, "changed from 64 at ") {
		t.Errorf("exit code %d, %q, %q", code, stdout, stderr)
	}
	line := p.await("setting changed")
	if line["setting"] != "mailbox-persist" || line["old"] != "64" || line["new"] != "9" ||
		!strings.Contains(line["by"].(string), "uid ") {
		t.Errorf("logged %v", line)
	}
	_, text := p.get(http.DefaultClient, "GET", "/metrics", "")
	if !strings.Contains(text, `sluice_mailbox_capacity{mailbox="persist"} 10`) { // and one for a checkpoint
		t.Errorf("the meter has %s", grep(text, `sluice_mailbox_capacity{mailbox="persist"}`))
	}
	for _, c := range []struct {
		args []string
		code int
		says string
	}{
		{[]string{"mailbox-persist=8", "mailbox-apply=0"}, 1, "want 1 to 1048576"},
		{[]string{"mailbox-persist=8", "mailbox=1"}, 1, `unknown setting "mailbox"`},
		{[]string{"nothing"}, 1, `unknown setting "nothing"`},
		{[]string{"--nothing"}, 2, "--help"},
		{[]string{"=1"}, 2, "has no setting name"},
		{[]string{"--data-dir=elsewhere"}, 1, "elsewhere/admin.sock"},
		{[]string{"--endpoint=" + p.client, "mailbox-apply=8"}, 0, ""}, // it finds the socket on this machine
	} {
		if code, _, stderr := p.tune(c.args...); code != c.code || !strings.Contains(stderr, c.says) {
			t.Errorf("%v: exit code %d, %q; want %d and %q", c.args, code, stderr, c.code, c.says)
		}
	}
	if got := p.setting("mailbox-persist"); got.Value != "9" || got.Start != "64" {
		t.Errorf("after refusals it is %+v", got)
	}
	if code, stdout, _ := p.tune("--help"); code != 0 || !strings.Contains(stdout, "Usage: sluice tune") {
		t.Errorf("help: exit code %d, %q", code, stdout)
	}
	p.stop(syscall.SIGTERM)
	if _, err := os.Lstat(filepath.Join(p.dir, "data", datadir.AdminLink)); !os.IsNotExist(err) {
		t.Errorf("the socket is left behind: %v", err)
	}
}

// With authentication root may change settings over a client URL, and nobody else.
func TestTuneAsRoot(t *testing.T) {
	p := launch(t, t.TempDir(), nil, "http", "--bcrypt-cost=4") // the default takes seconds under the race detector
	p.await("successfully notified init daemon")
	c, err := clientv3.New(clientv3.Config{Endpoints: []string{p.client}, Logger: zap.NewNop()})
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = c.Close() }()
	ctx := t.Context()
	for _, do := range []func() error{
		func() error { _, err := c.UserAdd(ctx, "root", "secret"); return err },
		func() error { _, err := c.UserGrantRole(ctx, "root", "root"); return err },
		func() error { _, err := c.UserAdd(ctx, "alice", "secret"); return err },
		func() error { _, err := c.AuthEnable(ctx); return err },
	} {
		if err := do(); err != nil {
			t.Fatal(err)
		}
	}
	token, err := c.Authenticate(ctx, "root", "secret")
	if err != nil {
		t.Fatal(err)
	}
	for _, x := range []struct {
		args []string
		code int
	}{
		{nil, 1},
		{[]string{"--user=alice:secret"}, 1},
		{[]string{"--user=root:guess"}, 1},
		{[]string{"--token=guess.1"}, 1},
		{[]string{"--user=root:secret"}, 0},
		{[]string{"--token=" + token.Token}, 0},
	} {
		code, _, stderr := p.tune(append(x.args, "--endpoint="+p.client, "mailbox-backend=5")...)
		if code != x.code {
			t.Errorf("%v: exit code %d, %q; want %d", x.args, code, stderr, x.code)
		}
	}
	if got := p.setting("mailbox-backend"); got.Value != "5" || !strings.Contains(got.By, "the user root at 127.0.0.1") {
		t.Errorf("changed as %+v", got)
	}
}

// A data directory whose path is too long for a socket address can still be tuned.
func TestLongDataDir(t *testing.T) {
	deep := strings.Repeat("d", 100) + "/" + strings.Repeat("e", 100)
	p := launch(t, t.TempDir(), nil, "http", "--data-dir="+deep)
	p.await("successfully notified init daemon")
	if code, _, stderr := p.tune("--data-dir="+deep, "mailbox-persist=9"); code != 0 {
		t.Errorf("exit code %d, %q", code, stderr)
	}
}

// An invalid --tune value ends the process before the member runs.
func TestTuneFlagIsChecked(t *testing.T) {
	p := launch(t, t.TempDir(), nil, "http", "--tune=mailbox-persist=0")
	line := p.await("failed to verify flags")
	if !strings.Contains(line["error"].(string), "want 1 to 1048576") {
		t.Errorf("logged %v", line)
	}
	if status := p.status(); status.ExitStatus() != 1 {
		t.Errorf("exit status %d", status.ExitStatus())
	}
}

// Every tunable number in the table is bound to a stage, starts at the table's default, and follows its flag.
func TestRunningMemberMatchesTheTable(t *testing.T) {
	for _, origin := range []settings.Origin{settings.FromDefault, settings.FromFlag} {
		var flags []string
		want := map[string]string{}
		for s := range settings.All() {
			switch {
			case !s.Tunable:
			case s.Type == settings.Bool:
				want[s.Name] = cmp.Or(s.Default, "false")
			case !s.Type.Numeric():
				want[s.Name] = s.Default
			case origin == settings.FromDefault:
				want[s.Name] = s.Type.Format(s.DefaultNumber())
			default:
				_, high := s.Bounds()
				want[s.Name] = s.Type.Format(high - int64(len(want)) - 1) // distinct, to detect crossed bindings
				flags = append(flags, "--"+s.Name+"="+want[s.Name])
			}
		}
		p := launch(t, t.TempDir(), nil, "http", flags...)
		p.await("successfully notified init daemon")
		_, stdout, stderr := p.tune("-o", "json")
		var got []settings.Value
		if err := json.Unmarshal([]byte(stdout), &got); err != nil || len(got) != len(want) {
			t.Fatalf("got %d tunable settings, want %d: %v %s", len(got), len(want), err, stderr)
		}
		for _, v := range got {
			if v.Value != want[v.Name] || v.Unit.Numeric() && v.Origin != origin {
				t.Errorf("%s is %s from %s, want %s from %s", v.Name, v.Value, v.Origin, want[v.Name], origin)
			}
		}
		p.stop(syscall.SIGTERM)
	}
}

func TestStartupValueAboveTheMaximumExtendsTheRange(t *testing.T) {
	p := launch(t, t.TempDir(), nil, "http", "--raft-uncommitted-bytes=1GiB")
	p.await("successfully notified init daemon")
	if got := p.setting("raft-uncommitted-bytes"); got.Value != "1GiB" || got.Max != "1GiB" {
		t.Errorf("got %+v", got)
	}
}
