package deploy

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"sluice/bench/process"
)

// These variables pass paths from followReadme to its child process.
const binVariable, jaegerVariable = "SLUICE_README_BIN", "SLUICE_README_JAEGER"

// followReadme runs TestReadmeUses in a new network namespace, where the README's default ports cannot reach a real
// cluster. The commands' PATH is bin.
func followReadme(t *testing.T, bin, jaeger, readme string) {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^TestReadmeUses$", "-test.v", "-test.timeout=5m",
		"-pictures="+*pictures)
	cmd.Env = append(os.Environ(), binVariable+"="+bin, jaegerVariable+"="+jaeger, readmeVariable+"="+readme)
	cmd.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWNET, Pdeathsig: syscall.SIGKILL}
	if os.Geteuid() != 0 {
		cmd.SysProcAttr.Cloneflags |= syscall.CLONE_NEWUSER
		cmd.SysProcAttr.UidMappings = []syscall.SysProcIDMap{{HostID: os.Geteuid(), Size: 1}}
		cmd.SysProcAttr.GidMappings = []syscall.SysProcIDMap{{HostID: os.Getegid(), Size: 1}}
	}
	out, err := cmd.CombinedOutput()
	switch {
	case cmd.Process == nil:
		process.SkipMissing(t, fmt.Errorf("create a network namespace: %w", err))
	case err != nil:
		t.Fatalf("%v\n%s", err, out)
	case !strings.Contains(string(out), "--- PASS: TestReadmeUses"):
		process.SkipMissing(t, errors.New(string(out)))
	}
	t.Logf("%s", out)
}

func TestReadmeUses(t *testing.T) {
	if os.Getenv(binVariable) == "" {
		return // this is the child process of TestInstalledProgramRunsTheReadme
	}
	if interfaces, err := net.Interfaces(); err != nil || slices.ContainsFunc(interfaces, isUp) {
		t.Fatalf("not in a new network namespace: %v %v", interfaces, err)
	}
	if err := enableLoopback(); err != nil {
		process.SkipMissing(t, fmt.Errorf("enable the namespace's loopback interface: %w", err))
	}
	u := &user{t: t, home: t.TempDir(), stopCluster: func() {}}
	jaegerLog, _ := u.background(exec.Command(os.Getenv(jaegerVariable)))
	eventually(t, func() bool { return get("http://localhost:16686/api/services") != "" }, jaegerLog)

	steps := readmeSteps(t)
	for _, use := range uses {
		for _, step := range steps[use] {
			taken := takePictures(t, use, step.command)
			u.follow(step)
			taken()
		}
		switch use {
		case "Deploy":
			wantText(t, "the pipeline page", get("http://127.0.0.1:2379/pipeline"), "<html")
		case "Trace":
			eventually(t, jaegerHasPutOnAllMembers, func() string { return "Jaeger has no put on three members" })
		case "Tune":
			for _, port := range []string{"2379", "12379", "22379"} {
				wantText(t, "the metrics after tuning", get("http://127.0.0.1:"+port+"/metrics"),
					`sluice_mailbox_capacity{mailbox="propose"} 4096`)
			}
		}
	}
	u.stopCluster()
}

func isUp(i net.Interface) bool { return i.Flags&net.FlagUp != 0 }

func enableLoopback() error {
	socket, err := unix.Socket(unix.AF_INET, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return err
	}
	request, err := unix.NewIfreq("lo")
	if err == nil {
		request.SetUint16(unix.IFF_UP)
		err = unix.IoctlIfreq(socket, unix.SIOCSIFFLAGS, request)
	}
	return errors.Join(err, unix.Close(socket))
}

// user enters commands in an empty home directory, with neither Go nor the source on the PATH.
type user struct {
	t           *testing.T
	home        string
	stopCluster func()
	screen      string // all output so far
}

func (u *user) shell(line string) *exec.Cmd {
	cmd := exec.Command("bash", "--norc", "-o", "pipefail", "-c", line)
	cmd.Dir = u.home
	cmd.Env = []string{"PATH=" + os.Getenv(binVariable), "HOME=" + u.home, "TMPDIR=" + os.TempDir()}
	return cmd
}

var moveLeader, resultRow = regexp.MustCompile(`ETCDCTL_\S+ etcdctl move-leader \w+`), regexp.MustCompile(`^put +\d`)

// follow enters a step, and expects the output that the README shows, except for measured figures.
func (u *user) follow(step readmeStep) {
	u.t.Helper()
	if moveLeader.MatchString(step.command) { // the member's ID is random
		wantText(u.t, "the advice", u.screen, strings.TrimRight(step.command, "0123456789abcdef"))
		step.command = moveLeader.FindString(u.screen)
	}
	out := u.enter(step.command)
	u.screen += out
	words := func(s string) string { return strings.Join(strings.Fields(s), " ") }
	for _, line := range slices.DeleteFunc(step.output, resultRow.MatchString) {
		wantText(u.t, "the output of "+step.command, words(out), words(line))
	}
}

// enter runs one command, which must succeed. "sluice local" replaces the running cluster and stays in the background.
func (u *user) enter(line string) string {
	t := u.t
	t.Helper()
	if strings.HasPrefix(line, "sluice local") {
		u.stopCluster()
		var output func() string
		output, u.stopCluster = u.background(u.shell("exec " + line))
		eventually(t, func() bool { return strings.Contains(output(), "/pipeline") }, output)
		t.Logf("$ %s\n%s", line, output())
		return output()
	}
	keys := func() string {
		out, err := u.shell("etcdctl get '' --from-key").CombinedOutput()
		if err != nil {
			t.Fatalf("list the keys: %v\n%s", err, out)
		}
		return string(out)
	}
	before := keys()
	out, err := u.shell(line).CombinedOutput()
	t.Logf("$ %s\n%s", line, out)
	switch {
	case err != nil:
		t.Fatal(err)
	case strings.HasPrefix(line, "sluice bench"):
		wantText(t, "the benchmark's report", string(out), "put", "fsync")
		if after := keys(); after != before {
			t.Errorf("the benchmark changed the keys from %q to %.1000q", before, after)
		}
	case strings.Contains(line, "--advise"):
		_, quoted, _ := strings.Cut(line, `# "`)
		next, _, _ := strings.Cut(readmeCommand(t, "Tune", "--cluster"), "  #")
		wantText(t, "the advice", string(out), strings.Trim(quoted, `"`), strings.TrimSpace(next))
	case strings.Contains(line, "--cluster"):
		wantText(t, "the result for each member", string(out), "m1", "m2", "m3")
	case len(out) == 0:
		t.Error("the command printed nothing")
	}
	return string(out)
}

// background starts cmd as a job. output returns what it has printed so far. interrupt acts like Ctrl-C and waits for
// the job to end; it is also called when the test ends.
func (u *user) background(cmd *exec.Cmd) (output func() string, interrupt func()) {
	t := u.t
	t.Helper()
	log, err := os.Create(filepath.Join(t.TempDir(), "output"))
	if err != nil {
		t.Fatal(err)
	}
	cmd.Stdout, cmd.Stderr = log, log
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGKILL}
	if err := errors.Join(cmd.Start(), log.Close()); err != nil {
		t.Fatal(err)
	}
	output = func() string { return string(read(t, log.Name())) }
	interrupt = sync.OnceFunc(func() {
		_ = syscall.Kill(-cmd.Process.Pid, syscall.SIGINT) // the job may have ended
		timeout := time.AfterFunc(time.Minute, func() { _ = syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) })
		_ = cmd.Wait() // an interrupted job may report the signal
		if !timeout.Stop() {
			t.Errorf("%s ignored Ctrl-C:\n%s", cmd, output())
		}
	})
	t.Cleanup(interrupt)
	return output, interrupt
}

// get returns the body of a successful response, or else the empty string.
func get(url string) string {
	client := http.Client{Timeout: 10 * time.Second}
	response, err := client.Get(url)
	if err != nil {
		return ""
	}
	defer func() { _ = response.Body.Close() }()
	body, err := io.ReadAll(response.Body)
	if err != nil || response.StatusCode != http.StatusOK {
		return ""
	}
	return string(body)
}

func jaegerHasPutOnAllMembers() bool {
	var found struct {
		Data []struct {
			Spans     []struct{ OperationName string }
			Processes map[string]struct{ ServiceName string }
		}
	}
	if json.Unmarshal([]byte(get("http://localhost:16686/api/traces?service=sluice-m1")), &found) != nil {
		return false
	}
	for _, trace := range found.Data {
		services := map[string]bool{}
		for _, p := range trace.Processes {
			services[p.ServiceName] = true
		}
		for _, span := range trace.Spans {
			if strings.HasSuffix(span.OperationName, "/Put") && len(services) == 3 {
				return true
			}
		}
	}
	return false
}
