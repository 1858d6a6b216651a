//go:build integration || long

package command_test

import (
	"bytes"
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"sluice/bench/benchmarks"
	"sluice/bench/process"
	"sluice/internal/ports"
	"sluice/tests/testkit"
	"sluice/tests/testkit/need"
	"sluice/tests/testkit/wait"
)

// waitTimeout bounds every wait. It is far above what any step needs.
const waitTimeout = wait.Limit

// asDeveloper is the variable that makes this test binary run as "go run ./bench" does.
const asDeveloper = "RUN_AS_BENCH"

func TestMain(m *testing.M) {
	if os.Getenv(asDeveloper) != "" {
		os.Exit(benchmarks.Main(os.Args[1:]))
	}
	testkit.Main(m)
}

// output collects a process's output while the test reads it.
type output struct {
	mu   sync.Mutex
	text bytes.Buffer
}

func (o *output) Write(p []byte) (int, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.text.Write(p)
}

func (o *output) String() string {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.text.String()
}

// program is a run of sluice without Go on its path, and with its own temporary directory.
type program struct {
	t              *testing.T
	cmd            *exec.Cmd
	stdout, stderr output
	temp           string
	exited         chan struct{}
}

func start(t *testing.T, env []string, args ...string) *program {
	t.Helper()
	sluice := need.Sluice(t)
	// Unlike t.TempDir, this path is short enough for the members' sockets.
	temp, err := os.MkdirTemp("", "t")
	must(t, err)
	p := &program{t: t, cmd: exec.Command(sluice, args...), temp: temp, exited: make(chan struct{})}
	if args[0] == "./bench" {
		self, err := os.Executable()
		must(t, err)
		p.cmd, env = exec.Command(self, args[1:]...), append(env, asDeveloper+"=1", "SLUICE_PROGRAM="+sluice)
	}
	p.cmd.Env = append([]string{"PATH=" + filepath.Dir(sluice), "TMPDIR=" + temp, "XDG_RUNTIME_DIR=" + temp}, env...)
	p.cmd.Env = append(p.cmd.Env, "SLUICE_DEFAULT_ENDPOINT=")
	p.cmd.Dir, p.cmd.Stdout, p.cmd.Stderr = temp, &p.stdout, &p.stderr
	must(t, p.cmd.Start())
	go func() {
		_ = p.cmd.Wait() // finish checks the exit code
		close(p.exited)
	}()
	t.Cleanup(func() {
		_ = p.cmd.Process.Kill() // it has usually exited
		<-p.exited
		must(t, os.RemoveAll(temp))
	})
	return p
}

// finish waits for the exit code, and checks the rules for all commands: narrow plain output and no leftover files. It
// returns the output with all white space reduced to single spaces.
func (p *program) finish(code int) string {
	p.t.Helper()
	select {
	case <-p.exited:
	case <-time.After(waitTimeout):
		p.t.Fatalf("%v did not exit:\n%s%s", p.cmd.Args, &p.stdout, &p.stderr)
	}
	text := p.stderr.String() + p.stdout.String()
	if got := p.cmd.ProcessState.ExitCode(); got != code {
		p.t.Fatalf("%v: exit code %d, want %d:\n%s", p.cmd.Args, got, code, text)
	}
	for line := range strings.SplitSeq(text, "\n") {
		if len([]rune(line)) > 100 || strings.ContainsAny(line, "\x1b\r") {
			p.t.Errorf("%v: line is too wide or has control characters: %q", p.cmd.Args, line)
		}
	}
	if left, err := os.ReadDir(p.temp); err != nil || len(left) > 0 {
		p.t.Errorf("%v left %v behind: %v", p.cmd.Args, left, err)
	}
	return strings.Join(strings.Fields(text), " ")
}

// await polls until done reports true, and fails if the program exits first.
func (p *program) await(what string, done func() bool) {
	p.t.Helper()
	for deadline := time.After(waitTimeout); !done(); {
		select {
		case <-p.exited:
			p.t.Fatalf("exited before %s:\n%s%s", what, &p.stdout, &p.stderr)
		case <-deadline:
			p.t.Fatalf("timed out before %s:\n%s%s", what, &p.stdout, &p.stderr)
		case <-time.After(10 * time.Millisecond):
		}
	}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func wantAll(t *testing.T, text string, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if !strings.Contains(text, part) {
			t.Errorf("%q is missing from:\n%s", part, text)
		}
	}
}

// freePort returns a --port at which three members fit.
func freePort(t *testing.T) int {
	t.Helper()
	for range 100 {
		port, free := 10000+rand.IntN(2000), true
		for _, offset := range []int{0, 1, 10000, 10001, 20000, 20001} {
			free = free && ports.Reserve(port+offset)
		}
		if free {
			return port
		}
	}
	t.Fatal("no free ports")
	return 0
}

func startMember(t *testing.T, server string, flags ...string) *process.Daemon {
	t.Helper()
	d, err := process.New(server, t.TempDir(), flags...)
	must(t, err)
	t.Cleanup(d.Kill)
	must(t, d.Start(t.Context()))
	return d
}

func connect(t *testing.T, d *process.Daemon) *clientv3.Client {
	t.Helper()
	c, err := d.Connect()
	must(t, err)
	t.Cleanup(func() { _ = c.Close() }) // the member may be gone
	return c
}

// plant writes keys and a lease that are not the benchmark's, next to its prefix. The returned function checks that
// the cluster holds exactly these again, with their history.
func plant(t *testing.T, c *clientv3.Client, prefix string) (check func()) {
	t.Helper()
	lease, err := c.Grant(t.Context(), 3600)
	must(t, err)
	for _, key := range []string{"/a", prefix, prefix + "another-run/key", prefix + "~", "z"} {
		_, err := c.Put(t.Context(), key, "mine", clientv3.WithLease(lease.ID))
		must(t, err)
	}
	contents := func() string {
		ctx, cancel := context.WithTimeout(t.Context(), waitTimeout)
		defer cancel()
		keys, err := c.Get(ctx, "", clientv3.WithPrefix(), clientv3.WithLimit(10))
		must(t, err)
		leases, err := c.Leases(ctx)
		must(t, err)
		_, err = c.Get(ctx, "/a", clientv3.WithRev(1)) // fails after a compaction
		must(t, err)
		return fmt.Sprint(keys.Kvs, leases.Leases)
	}
	before := contents()
	return func() {
		t.Helper()
		if after := contents(); after != before {
			t.Errorf("the cluster holds\n%s\nwant\n%s", after, before)
		}
	}
}
