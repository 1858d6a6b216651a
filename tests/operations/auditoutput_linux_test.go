//go:build long

package operations

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"

	"sluice/bench/process"
	"sluice/tests/testkit"
	"sluice/tests/testkit/need"
	"sluice/tests/testkit/wait"
)

// auditedMember checks that each put has a line in some file of a directory, or is counted as lost.
type auditedMember struct {
	*testing.T
	d         *process.Daemon
	client    *clientv3.Client
	dir, path string
	puts      int
}

func newAuditedMember(t *testing.T) *auditedMember {
	t.Parallel()
	m := &auditedMember{T: t, dir: t.TempDir()}
	m.d = testkit.Member(t, testkit.Sluice(t), "--audit-level=writes", "--unsafe-no-fsync",
		`--log-rotation-config-json={"maxsize":1,"maxbackups":1000}`)
	m.path = filepath.Join(m.dir, "audit.log")
	return m
}

func (m *auditedMember) start() {
	m.d.Extra = append(m.d.Extra, "--audit-log="+m.path)
	testkit.Start(m, m.d)
	m.client = testkit.Connect(m, m.d)
}

// startAfterMount starts the member in a mount namespace of its own.
func (m *auditedMember) startAfterMount(arguments string) {
	m.d.Under = []string{"unshare", "-rm", "sh", "-c", "mount " + arguments + ` && exec "$@"`, "sh"}
	if out, err := exec.Command("unshare", append(m.d.Under[1:], "true")...).CombinedOutput(); err != nil {
		need.SkipMissing(m, fmt.Errorf("mount in a namespace: %w: %s", err, out))
	}
	m.start()
	m.dir = fmt.Sprint("/proc/", m.d.PID(), "/root", m.dir)
}

// put adds lines of 4 kB.
func (m *auditedMember) put(count int) {
	for range count {
		m.puts++
		check(m.T, errOf(m.client.Put(wait.Context(m), fmt.Sprint(strings.Repeat("k", 4000), "#", m.puts), "")))
	}
}

var (
	auditedPut = regexp.MustCompile(`#(\d+)"}\],"result":"OK".*}\n`)
	lostLines  = regexp.MustCompile(`\nsluice_audit_lines_lost_total (\d+)`)
)

// account waits until every put is accounted for, and returns the number that count as lost.
func (m *auditedMember) account() (lost int) {
	m.Helper()
	wait.Until(m, func(ctx context.Context) error {
		text, errRead := exec.CommandContext(ctx, "find", m.dir, "-type", "f", "-exec", "zcat", "-f", "{}", "+").Output()
		_, metrics, err := fetch(ctx, m.d.Client+"/metrics", nil)
		if err := errors.Join(errRead, err); err != nil {
			return err
		}
		found := map[string]bool{}
		for _, match := range auditedPut.FindAllSubmatch(text, -1) {
			found[string(match[1])] = true
		}
		lost, err = strconv.Atoi(lostLines.FindStringSubmatch(metrics)[1])
		if zeros := strings.Count(string(text), "\x00"); len(found)+lost < m.puts || zeros > 0 {
			return fmt.Errorf("%d puts, %d lines, %d lost, %d zero bytes", m.puts, len(found), lost, zeros)
		}
		return err
	})
	return lost
}

func (m *auditedMember) wantLost(want int) {
	m.Helper()
	if lost := m.account(); lost != want {
		m.Errorf("%d lines count as lost, want %d", lost, want)
	}
}

func (m *auditedMember) wantFinding(text string) {
	m.Helper()
	wait.Until(m, func(ctx context.Context) error {
		out, err := exec.CommandContext(ctx, m.d.Program, "status", "-o=json", "--endpoint", m.d.Client).Output()
		if err == nil || !strings.Contains(string(out), text) {
			return fmt.Errorf("no finding says %q: %.2000s", text, out)
		}
		return nil
	})
}

// collect copies a stream into the directory until the test ends.
func (m *auditedMember) collect(stream *os.File) {
	file, err := os.Create(filepath.Join(m.dir, "collected"))
	check(m.T, err)
	m.Cleanup(func() { _, _ = stream.Close(), file.Close() })
	go func() { _, _ = io.Copy(file, stream) }()
}

func TestAuditLinesSurviveLogrotateOrAreCounted(t *testing.T) {
	t.Parallel()
	for _, mode := range []string{"create", "copytruncate"} {
		t.Run(mode, func(t *testing.T) {
			m, rules := newAuditedMember(t), filepath.Join(t.TempDir(), "rules")
			const logrotate = "/usr/sbin/logrotate"
			if _, err := os.Stat(logrotate); err != nil {
				need.SkipMissing(t, err)
			}
			check(t, os.Chmod(m.dir, 0o700))
			check(t, os.WriteFile(rules, []byte(m.path+" {\n"+mode+"\ncompress\nmissingok\nrotate 20\n}\n"), 0o600))
			rotate := func() error { return exec.Command(logrotate, "-f", "-s", rules+".state", rules).Run() }
			m.start()
			for _, count := range []int{200, 100, 3} { // the member rotates the file once itself
				m.put(count)
				m.wantLost(0)
			}
			check(t, rotate())
			m.put(3)
			m.wantLost(0)
			for range 8 {
				done := make(chan error, 1)
				go func() { done <- rotate() }()
				for i := 0; len(done) == 0 && i < 25; i++ {
					m.put(1)
				}
				if err := <-done; err != nil {
					t.Log("logrotate:", err) // on a busy machine, the member can create the file first
				}
				m.put(1)
			}
			if mode == "create" {
				m.wantLost(0)
			} else if m.account() > 0 {
				m.wantFinding("the file was truncated")
			}
		})
	}
}

func TestAuditFileThatCannotBeRenamedKeepsItsLines(t *testing.T) {
	m := newAuditedMember(t)
	check(t, os.WriteFile(m.path, nil, 0o600))
	m.startAfterMount("--bind " + m.path + " " + m.path)
	for range 2 {
		m.put(200)
		m.wantLost(0)
	}
	m.wantFinding("device or resource busy")
}

func TestAuditLinesOnAFullVolumeAreCounted(t *testing.T) {
	m := newAuditedMember(t)
	m.startAfterMount("-t tmpfs -o size=256k none " + m.dir)
	filler := filepath.Join(m.dir, "filler")
	check(t, os.WriteFile(filler, []byte(strings.Repeat("\n", 200<<10)), 0o600))
	m.put(30)
	lost := m.account()
	m.wantFinding("no space left on device")
	check(t, os.Remove(filler))
	m.put(3)
	m.wantLost(lost)
}

func TestAuditPipeWorksWhileItHasAReader(t *testing.T) {
	m := newAuditedMember(t)
	check(t, syscall.Mkfifo(m.path, 0o600))
	m.start()
	m.wantFinding("no such device or address")
	m.put(2)
	m.wantLost(2)
	reader, err := os.OpenFile(m.path, os.O_RDWR, 0)
	check(t, err)
	m.collect(reader)
	m.put(40)
	m.wantLost(2)
	m.wantBrokenPipe(reader)
}

// wantBrokenPipe closes the reader. A child that another test is starting can hold a copy of it for a moment.
func (m *auditedMember) wantBrokenPipe(reader *os.File) {
	check(m.T, reader.Close())
	wait.Until(m, func(ctx context.Context) error {
		m.put(1)
		if _, page, err := fetch(ctx, m.d.Client+"/pipeline.json", nil); !strings.Contains(page, "broken pipe") {
			return errors.Join(errors.New("no finding names the broken pipe"), err)
		}
		return nil
	})
}

// Under systemd, standard output is a socket, which cannot be opened by its name.
func TestAuditLogCanBeStandardOutput(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"stdout", "/dev/stdout"} {
		t.Run(name, func(t *testing.T) {
			m := newAuditedMember(t)
			pair, err := syscall.Socketpair(syscall.AF_UNIX, syscall.SOCK_STREAM|syscall.SOCK_CLOEXEC, 0)
			check(t, errors.Join(err, syscall.SetNonblock(pair[0], true)))
			reader := os.NewFile(uintptr(pair[0]), "reader")
			m.path, m.d.Output = name, os.NewFile(uintptr(pair[1]), "writer")
			t.Cleanup(func() { _ = m.d.Output.Close() })
			m.d.Extra = append(m.d.Extra, "--log-outputs="+filepath.Join(t.TempDir(), "log"))
			m.collect(reader)
			m.start()
			m.put(40)
			m.wantLost(0)
			m.wantBrokenPipe(reader)
		})
	}
}

func TestAuditVariableThatFailsToOpenIsAFinding(t *testing.T) {
	m := newAuditedMember(t)
	check(t, os.Symlink("missing/log", m.path)) // passes the check of the configuration
	m.d.Env = append(m.d.Env, "ETCD_AUDIT_LOG="+m.path)
	testkit.Start(t, m.d)
	m.wantFinding("ETCD_AUDIT_LOG")
}
