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

	"sluice/tests/testkit"
	"sluice/tests/testkit/jaeger"
	"sluice/tests/testkit/need"
)

// These variables pass paths from followReadme to its child process.
const binVariable, jaegerVariable = "SLUICE_README_BIN", "SLUICE_README_JAEGER"

// busyVariable is set if other tests may share the machine. The advice may then rightly name its CPUs or its disk, and
// a put may take as long as a slow sync.
const busyVariable = "SLUICE_README_BUSY"

// followReadme runs TestReadmeUses. The commands' PATH is bin, to which it adds etcd.
func followReadme(t *testing.T, bin, jaeger, readme string, environ ...string) {
	t.Helper()
	must(t, os.Symlink(need.Oracle(t).Etcd, filepath.Join(bin, "etcd")))
	runAsUser(t, "TestReadmeUses", bin, append(environ, jaegerVariable+"="+jaeger, readmeVariable+"="+readme))
}

// link adds an installed program to bin.
func link(t *testing.T, bin, name string) {
	t.Helper()
	needTools(t, name)
	program, err := exec.LookPath(name)
	must(t, err)
	must(t, os.Symlink(program, filepath.Join(bin, name)))
}

// runAsUser runs a test that calls newUser. That is in a new network namespace, where the manual's default ports cannot
// reach a real cluster.
func runAsUser(t *testing.T, test, bin string, environ []string) {
	t.Helper()
	needTools(t, "script")
	link(t, bin, "mktemp")
	cmd := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^"+test+"$", "-test.v", "-test.timeout=8m",
		"-pictures="+*pictures)
	cmd.Env = slices.Concat(os.Environ(), environ, []string{binVariable + "=" + bin})
	cmd.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWNET, Pdeathsig: syscall.SIGKILL}
	if os.Geteuid() != 0 {
		cmd.SysProcAttr.Cloneflags |= syscall.CLONE_NEWUSER
		cmd.SysProcAttr.UidMappings = []syscall.SysProcIDMap{{HostID: os.Geteuid(), Size: 1}}
		cmd.SysProcAttr.GidMappings = []syscall.SysProcIDMap{{HostID: os.Getegid(), Size: 1}}
	}
	out, err := cmd.CombinedOutput()
	switch {
	case cmd.Process == nil:
		need.SkipMissing(t, fmt.Errorf("create a network namespace: %w", err))
	case err != nil:
		t.Fatalf("%v\n%s", err, out)
	case !strings.Contains(string(out), "--- PASS: "+test):
		need.SkipMissing(t, errors.New(string(out)))
	}
	t.Logf("%s", out)
}

// newUser prepares the network namespace of runAsUser.
func newUser(t *testing.T) *user {
	t.Helper()
	if interfaces, err := net.Interfaces(); err != nil || slices.ContainsFunc(interfaces, isUp) {
		t.Fatalf("not in a new network namespace: %v %v", interfaces, err)
	}
	if err := enableLoopback(); err != nil {
		need.SkipMissing(t, fmt.Errorf("enable the namespace's loopback interface: %w", err))
	}
	return &user{t: t, home: t.TempDir(), temp: testkit.ShortDir(t), stopCluster: func() {}}
}

func TestReadmeUses(t *testing.T) {
	if os.Getenv(binVariable) == "" {
		return // this is the child process of TestInstalledProgramRunsTheReadme
	}
	u := newUser(t)
	u.piped = strings.Contains(readmeText(t), "The output below is piped")
	jaegerLog, _ := u.background(exec.Command(os.Getenv(jaegerVariable)))
	eventually(t, func() bool { return get("http://localhost:16686/api/services") != "" }, jaegerLog)

	steps := readmeSteps(t)
	for _, use := range uses {
		for _, step := range steps[use] {
			u.follow(step)
			takePictureOfTheTrace(t, use, step.command)
		}
		switch use {
		case "Tune":
			u.takePictureOfThePage()
		case "Deploy":
			wantText(t, "the pipeline page", get("http://127.0.0.1:2379/pipeline"), "<html")
		case "Trace":
			eventually(t, jaegerHasPutOnAllMembers, func() string { return "Jaeger has no put on three members" })
			if strings.Contains(steps[use][0].command, "--slow-disk") {
				wantSyncAfterTheResponse(t)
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
	home, temp  string
	stopCluster func()
	piped       bool   // an older README shows the output of a pipe, not of a terminal
	members     int    // of the running sluice local
	screen      string // all output so far
	advice      string // the output of the previous command, if that asked for advice
}

func (u *user) shell(line string) *exec.Cmd {
	cmd := exec.Command("bash", "--norc", "-o", "pipefail", "-c", line)
	cmd.Dir = u.home
	cmd.Env = []string{"PATH=" + os.Getenv(binVariable), "HOME=" + u.home, "TMPDIR=" + u.temp}
	return cmd
}

// terminal is like shell, but the command's output is a pseudo-terminal.
func (u *user) terminal(line string) *exec.Cmd {
	shell := u.shell(line)
	cmd := exec.Command("script", "--quiet", "--return", "--command", line, os.DevNull)
	cmd.Dir, cmd.Env = shell.Dir, append(shell.Env, "SHELL="+shell.Path)
	return cmd
}

var (
	moveLeader = regexp.MustCompile(`ETCDCTL_\S+ etcdctl move-leader \w+`)
	// measuredRow matches a row of figures in a table, and captures its label.
	measuredRow = regexp.MustCompile(`^([a-z][a-z ]*?) {2,}[+-]?\d`)
	// measuredTime matches a duration in a sentence.
	measuredTime = regexp.MustCompile(`[\d.]+ m?s\b`)
	// busyAdvice matches the causes that are true when other tests load the machine.
	busyAdvice = regexp.MustCompile(`(?i)Advice:.*(CPU|flood|disk)`)
)

func oneLine(s string) string { return strings.Join(strings.Fields(s), " ") }

func withoutTimes(s string) string { return measuredTime.ReplaceAllString(oneLine(s), "TIME") }

// follow enters a step, and expects the output that the README shows, except for measured figures. The step after a
// request for advice must be the advised command.
func (u *user) follow(step readmeStep) {
	u.t.Helper()
	command, _, _ := strings.Cut(step.command, "  #")
	command = strings.TrimSpace(command)
	if moveLeader.MatchString(command) { // the member's ID is random
		wantText(u.t, "the advice", u.screen, strings.TrimRight(command, "0123456789abcdef"))
		command = moveLeader.FindString(u.screen)
	}
	if u.advice != "" {
		wantText(u.t, "the advice", u.advice, command)
	}
	if slices.ContainsFunc(step.output, func(line string) bool { return strings.HasPrefix(line, "WARNING") }) {
		command += "; test $? = 1" // a warning is the status's result
	}
	out := u.enter(command)
	u.screen, u.advice = u.screen+out, ""
	if strings.Contains(command, "--advise") {
		if os.Getenv(busyVariable) != "" && busyAdvice.MatchString(out) {
			return
		}
		u.advice = out
	}
	for _, line := range step.output {
		row := measuredRow.FindStringSubmatch(line)
		if row == nil {
			wantText(u.t, "the output of "+command, withoutTimes(out), withoutTimes(line))
		} else if !regexp.MustCompile(`(?m)^ *` + row[1] + ` {2,}[+-]?\d`).MatchString(out) {
			u.t.Errorf("the output of %s has no figures for %q:\n%s", command, row[1], out)
		}
	}
}

// serve replaces the running cluster with one that stays in the background, and waits until its output contains ready.
func (u *user) serve(line, ready string) string {
	u.t.Helper()
	u.stopCluster()
	var output func() string
	output, u.stopCluster = u.background(u.shell("exec " + line))
	eventually(u.t, func() bool { return strings.Contains(output(), ready) }, output)
	u.t.Logf("$ %s\n%s", line, output())
	return output()
}

// enter runs one command, which must succeed.
func (u *user) enter(line string) string {
	t := u.t
	t.Helper()
	switch {
	case strings.HasPrefix(line, "sluice local"):
		if u.members = len(localPorts); strings.Contains(line, "--members 1") {
			u.members = 1
		}
		return u.serve(line, "/pipeline")
	case strings.Fields(line)[0] == "etcd":
		return u.serve(line, "serving client traffic")
	}
	before := u.output(u.shell("etcdctl get '' --from-key"))
	cmd := u.terminal(line)
	if u.piped {
		cmd = u.shell(line)
	}
	out := u.output(cmd)
	t.Logf("$ %s\n%s", line, out)
	switch {
	case strings.HasPrefix(line, "sluice bench"):
		wantText(t, "the benchmark's report", out, "put", "fsync")
		if strings.Contains(out, "the loads differ") {
			t.Error("the benchmark compares two different loads")
		}
		if after := u.output(u.shell("etcdctl get '' --from-key")); after != before {
			t.Errorf("the benchmark changed the keys from %q to %.1000q", before, after)
		}
	case strings.Contains(line, "--cluster"):
		wantText(t, "the result for each member", out, []string{"m1", "m2", "m3"}[:u.members]...)
		u.wantSetting(line[strings.LastIndex(line, " ")+1:])
	case out == "":
		t.Error("the command printed nothing")
	}
	return out
}

// output runs a command, which must succeed, and returns what remains of its output on a screen.
func (u *user) output(cmd *exec.Cmd) string {
	u.t.Helper()
	out, err := cmd.CombinedOutput()
	if err != nil {
		u.t.Fatalf("%s: %v\n%s", cmd, err, out)
	}
	overwritten := regexp.MustCompile(`.*\r\x1b\[K`)
	return overwritten.ReplaceAllString(strings.ReplaceAll(string(out), "\r\n", "\n"), "")
}

var localPorts = []string{"2379", "12379", "22379"}

// wantSetting checks that all members have a setting, given as NAME=VALUE.
func (u *user) wantSetting(setting string) {
	u.t.Helper()
	name, value, _ := strings.Cut(setting, "=")
	for _, port := range localPorts[:u.members] {
		out := u.output(u.shell("sluice tune --endpoint 127.0.0.1:" + port + " " + name))
		wantText(u.t, "the setting at port "+port, oneLine(out), "ORIGIN "+name+" "+value+" ")
	}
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

// wantSyncAfterTheResponse checks in Jaeger that the README's put has not waited for the disk of m1.
func wantSyncAfterTheResponse(t *testing.T) {
	t.Helper()
	collector := jaeger.Server{Query: jaegerPage}
	id, responded, synced := greetingInJaeger(t), time.Time{}, time.Time{}
	eventually(t, func() bool {
		spans, err := collector.Details(t.Context(), id)
		must(t, err)
		for _, span := range spans {
			end := span.Start.Add(span.Took)
			switch {
			case span.Parent == "":
				responded = end
			case span.Name == "fsync" && span.Service == "sluice-m1" && end.After(synced): // it may wait for another
				synced = end
			}
		}
		return !responded.IsZero() && !synced.IsZero()
	}, func() string { return "the put's trace lacks its call, or the sync of m1" })
	if os.Getenv(busyVariable) == "" && !synced.After(responded) {
		t.Errorf("m1 synced at %v, and responded at %v", synced, responded)
	}
}
