package main

import (
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"sluice/tests/testkit"
	"sluice/tests/testkit/jsonkeys"
	"sluice/tests/testkit/longtest"
	"sluice/tests/testkit/need"
)

var inNamespace = flag.String("in-namespace", "", "internal: the job of a child of TestScriptsDoWhatTheyDid, in JSON")

// job is the work of one network namespace.
type job struct {
	Program, Etcdctl string
	State            state
	OnlyJSON         bool   // leaves out the scripts that print none
	Results          string // a file
}

// outcome is what a script has done.
type outcome struct {
	Summary  string // in the form of script.want
	JSONKeys []string
	Output   string
}

// The default form leaves out the long scripts.
func TestScriptsDoWhatTheyDid(t *testing.T) {
	if *inNamespace != "" {
		runJob(t)
		return
	}
	longtest.OnlyWithoutRace(t) // the programs are built without it
	program, etcdctl := testkit.Sluice(t), need.Oracle(t).Etcdctl
	for in, name := range stateNames {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			for row, got := range (job{Program: program, Etcdctl: etcdctl, State: in}).run(t) {
				s := scripts()[row]
				if got.Summary != s.want {
					t.Errorf("%s\n got %s\nwant %s\n%s", s.run, got.Summary, s.want, got.Output)
				}
				if s.printsJSON() && got.JSONKeys == nil {
					t.Errorf("%s prints no JSON:\n%s", s.run, got.Output)
				}
			}
		})
	}
}

func (s script) printsJSON() bool {
	return strings.Contains(s.run, "json") && !strings.Contains(s.run, ".json")
}

// run returns the outcomes by row. It creates a network namespace, in which the default port belongs to the test.
func (j job) run(t *testing.T) (outcomes map[int]outcome) {
	j.Results = filepath.Join(t.TempDir(), "results")
	text, err := json.Marshal(j)
	testkit.Check(t, err)
	var out strings.Builder
	cmd := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^TestScriptsDoWhatTheyDid$",
		"-test.timeout=10m", "-in-namespace="+string(text))
	cmd.Stdout, cmd.Stderr = &out, &out
	cmd.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWNET, Pdeathsig: syscall.SIGKILL}
	if os.Geteuid() != 0 {
		cmd.SysProcAttr.Cloneflags |= syscall.CLONE_NEWUSER
		cmd.SysProcAttr.UidMappings = []syscall.SysProcIDMap{{HostID: os.Geteuid(), Size: 1}}
		cmd.SysProcAttr.GidMappings = []syscall.SysProcIDMap{{HostID: os.Getegid(), Size: 1}}
	}
	if err := cmd.Start(); err != nil {
		need.SkipMissing(t, fmt.Errorf("create a network namespace: %w", err))
	}
	errRun := cmd.Wait()
	text, errRead := os.ReadFile(j.Results)
	if err := errors.Join(errRun, errRead, json.Unmarshal(text, &outcomes)); err != nil {
		t.Fatalf("%s: %v\n%s", j.Program, err, &out)
	}
	return outcomes
}

func runJob(t *testing.T) {
	var j job
	testkit.Check(t, json.Unmarshal([]byte(*inNamespace), &j))
	isUp := func(i net.Interface) bool { return i.Flags&net.FlagUp != 0 }
	if interfaces, err := net.Interfaces(); err != nil || slices.ContainsFunc(interfaces, isUp) {
		t.Fatalf("not in a new network namespace: %v %v", interfaces, err)
	}
	testkit.Check(t, enableLoopback())
	w, outcomes := newWorld(t, j), map[int]outcome{}
	for row, s := range scripts() {
		if s.in&j.State != 0 && (!s.long || longtest.Enabled()) && (!j.OnlyJSON || s.printsJSON()) {
			outcomes[row] = s.runIn(w)
		}
	}
	text, err := json.Marshal(outcomes)
	testkit.Check(t, errors.Join(err, os.WriteFile(j.Results, text, 0o600)))
}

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

func (s script) runIn(w *world) outcome {
	before := w.facts()
	status, stdout, stderr := w.shell(s.run, 2*time.Minute)
	summary := []string{fmt.Sprint(status)}
	if found := regexp.MustCompile(s.match).FindAllString(stdout, -1); s.match != "" && found != nil {
		summary = append(summary, fmt.Sprint(slices.Compact(slices.Sorted(slices.Values(found)))))
	}
	return outcome{
		Summary:  strings.Join(append(summary, w.changesSince(before)...), " "),
		JSONKeys: jsonkeys.OfText(stdout),
		Output:   fmt.Sprintf("%.500s%s", stdout, stderr[max(len(stderr)-500, 0):]),
	}
}
