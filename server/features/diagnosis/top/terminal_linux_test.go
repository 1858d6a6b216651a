//go:build integration || long

package top

import (
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"sluice/tests/testkit"
	"sluice/tests/testkit/wait"
)

const enter, leave, home = "\x1b[?1049h", "\x1b[?1049l", "\x1b[H\x1b[J"

var must = testkit.Check

func TestMain(m *testing.M) { testkit.Main(m) }

// session is a command on a pseudo-terminal.
type session struct {
	*testing.T
	cmd           *exec.Cmd
	keyboard, tty *os.File
	output        atomic.Value // a string
}

func startSession(t *testing.T, term string, args ...string) *session {
	t.Helper()
	keyboard, err := os.OpenFile("/dev/ptmx", os.O_RDWR, 0)
	must(t, err)
	must(t, unix.IoctlSetPointerInt(int(keyboard.Fd()), unix.TIOCSPTLCK, 0))
	number, err := unix.IoctlGetUint32(int(keyboard.Fd()), unix.TIOCGPTN)
	must(t, err)
	tty, err := os.OpenFile(fmt.Sprint("/dev/pts/", number), os.O_RDWR|unix.O_NOCTTY, 0)
	must(t, err)
	s := &session{T: t, cmd: exec.CommandContext(t.Context(), testkit.Sluice(t), args...), keyboard: keyboard, tty: tty}
	t.Cleanup(func() {
		must(t, tty.Close())
		must(t, keyboard.Close())
	})
	s.output.Store("")
	go func() {
		for buf := make([]byte, 4096); ; {
			n, err := keyboard.Read(buf)
			if err != nil {
				return
			}
			s.output.Store(s.text() + strings.ReplaceAll(string(buf[:n]), "\r", ""))
		}
	}()
	s.resize(80, 24)
	s.cmd.Env, s.cmd.Stdin, s.cmd.Stdout, s.cmd.Stderr = []string{"TERM=" + term}, tty, tty, tty
	s.cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true, Setctty: true}
	must(t, s.cmd.Start())
	return s
}

func (s *session) text() string { return s.output.Load().(string) }

func (s *session) resize(columns, rows uint16) {
	must(s, unix.IoctlSetWinsize(int(s.tty.Fd()), unix.TIOCSWINSZ, &unix.Winsize{Col: columns, Row: rows}))
}

func (s *session) press(keys string) {
	_, err := s.keyboard.WriteString(keys)
	must(s, err)
}

func (s *session) echoes() bool {
	state, err := unix.IoctlGetTermios(int(s.tty.Fd()), unix.TCGETS)
	must(s, err)
	return state.Lflag&unix.ECHO != 0
}

// awaitScreen waits until the last frame has that size at most, and matches the pattern.
func (s *session) awaitScreen(columns, rows int, pattern string) {
	s.Helper()
	fits := regexp.MustCompile(fmt.Sprintf(`^(.{0,%d}\n)*$`, columns))
	var frame string
	defer func() { s.Log("\n" + frame) }()
	wait.For(s, pattern, func() bool {
		frames := strings.Split(s.text(), home)
		frame = frames[len(frames)-1]
		return fits.MatchString(frame+"\n") && strings.Count(frame, "\n") < rows &&
			regexp.MustCompile(pattern).MatchString(frame)
	})
}

func (s *session) awaitNormalScreen() {
	s.Helper()
	wait.For(s, "the normal screen", func() bool { return strings.HasSuffix(s.text(), leave) })
}

func TestRefreshingCommandsFitAndRestoreTheTerminal(t *testing.T) {
	d := testkit.StartMember(t)
	client := testkit.Connect(t, d)
	go func() {
		for i := 0; t.Context().Err() == nil; i++ {
			_, err := client.Put(t.Context(), fmt.Sprintf("/application-with-a-long-name-%d/k", i%30), "v")
			if err != nil {
				return
			}
			time.Sleep(10 * time.Millisecond)
		}
	}()

	s := startSession(t, "xterm", "top", "--by", "prefix", "--endpoint", d.Client)
	s.awaitScreen(80, 24, `(?s)^Load of all.*PREFIX\n.* /application-with-a-long-name-\d.*\(others\)`)
	s.resize(50, 10)
	s.awaitScreen(50, 10, `(?s)^Load of all.*WRITES/s.*PREFIX\n.* /application-with.*\(others\)`)
	s.press("\x1a") // Ctrl-Z
	s.awaitNormalScreen()
	wait.For(t, "the alternate screen again", func() bool {
		must(t, s.cmd.Process.Signal(syscall.SIGCONT))
		return strings.Count(s.text(), enter) == 2
	})
	s.press("\x03") // Ctrl-C
	must(t, s.cmd.Wait())
	s.awaitNormalScreen()

	s = startSession(t, "xterm", "status", "--watch", "--endpoint", d.Client)
	s.awaitScreen(80, 24, `(?s)^Cluster.*MEMBER.*\n(OK|WARNING): `)
	s.resize(80, 10)
	s.awaitScreen(80, 10, `(?s)^Cluster.*\n(OK|WARNING): .*more lines\)$`)
	must(t, s.cmd.Process.Signal(syscall.SIGTERM))
	s.awaitNormalScreen()
	t.Log(s.cmd.Wait()) // a busy machine can cause a finding

	for title, args := range map[string][]string{"Load of all": {"top"}, "Live voters": {"status", "--watch"}} {
		s = startSession(t, "dumb", append(args, "--endpoint", d.Client)...)
		wait.For(t, "a refresh", func() bool { return strings.Count(s.text(), title) > 1 })
		s.press("\x03")
		t.Log(s.cmd.Wait())
		if strings.Contains(s.text(), "\x1b") {
			t.Errorf("a dumb terminal has got %q", s.text())
		}
	}

	s = startSession(t, "xterm", "top", "--user", "root", "--endpoint", d.Client)
	wait.For(t, "the password prompt", func() bool { return !s.echoes() })
	s.press("\x03")
	err := s.cmd.Wait()
	if err == nil || !s.echoes() {
		t.Errorf("after Ctrl-C at the prompt: %v, echo %t", err, s.echoes())
	}
	s = startSession(t, "xterm", "top", "--user", "root", "--endpoint", d.Client)
	wait.For(t, "the password prompt", func() bool { return !s.echoes() })
	s.press("secret\n")
	s.awaitScreen(80, 24, `(?s)^Load of all.*HOST.*PREFIX`)
	s.press("\x03")
	must(t, s.cmd.Wait())
}
