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
	"sync"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"sluice/bench/process"
	"sluice/internal/releases"
	"sluice/internal/testkit"
	"sluice/internal/testkit/jsonkeys"
	"sluice/runtime/longtest"
)

var inNamespace = flag.String("in-namespace", "", "internal: the job of a child of TestScriptsDoWhatTheyDid, in JSON")

const head = "this tree"

// version is a program to run the scripts with.
type version struct {
	Name             string // a release's number, or head
	Program, Etcdctl string
}

func (v version) has(release string) bool {
	index := func(name string) int {
		return slices.IndexFunc(releases.All(), func(r releases.Release) bool { return r.Version == name })
	}
	return v.Name == head || index(v.Name) >= index(release)
}

// job is the work of one network namespace.
type job struct {
	Version version
	State   state
	Results string // a file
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
	current := version{head, testkit.Sluice(t), process.NeedOracle(t).Etcdctl}
	recorded := readRecording(t)
	for in, name := range stateNames {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			for row, got := range runEverywhere(t, []version{current}, in)[0] {
				s := scripts()[row]
				s.check(t, head, got.Summary, got.Output)
				if strings.Contains(s.run, "json") && !strings.Contains(s.run, ".json") && got.JSONKeys == nil {
					t.Errorf("%s prints no JSON:\n%s", s.run, got.Output)
				}
				s.checkKeys(t, got, recorded[s.name(in)])
			}
		})
	}
}

func (s script) differenceOf(release string) *difference {
	for _, d := range s.except {
		if slices.Contains(strings.Fields(d.releases), release) {
			return &d
		}
	}
	return nil
}

// check reports whether summary is the outcome that the script expects of a release, or of head.
func (s script) check(t *testing.T, release, summary, output string) bool {
	switch d := s.differenceOf(release); {
	case d == nil && summary != s.want:
		t.Errorf("%s: %s\n got %s\nwant %s\n%s", release, s.run, summary, s.want, output)
	case d != nil && (summary == s.want || !regexp.MustCompile("^"+d.got+"$").MatchString(summary)):
		t.Errorf("%s: %s\n got %s\nwant %s, because %s\n%s", release, s.run, summary, d.got, d.reason, output)
	default:
		return true
	}
	return false
}

// runEverywhere returns each version's outcomes by row. Every version gets a new network namespace, in which the
// default port belongs to the test.
func runEverywhere(t *testing.T, versions []version, in state) []map[int]outcome {
	outcomes := make([]map[int]outcome, len(versions))
	var children sync.WaitGroup
	defer children.Wait()
	for i, v := range versions {
		j := job{v, in, filepath.Join(t.TempDir(), "results")}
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
			process.SkipMissing(t, fmt.Errorf("create a network namespace: %w", err))
		}
		children.Go(func() {
			errRun := cmd.Wait()
			text, errRead := os.ReadFile(j.Results)
			if err := errors.Join(errRun, errRead, json.Unmarshal(text, &outcomes[i])); err != nil {
				t.Errorf("%s: %v\n%s", v.Name, err, &out)
			}
		})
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
	w, outcomes := newWorld(t, j.Version, j.State), map[int]outcome{}
	for row, s := range scripts() {
		if s.runs(j.State, j.Version) && (!s.long || longtest.Enabled()) {
			outcomes[row] = s.runIn(w, j.Version)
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

func (s script) runIn(w *world, v version) outcome {
	patience := 2 * time.Minute
	if s.differenceOf(v.Name) != nil { // it is expected to wait in vain
		patience = 2 * time.Second
	}
	before := w.facts()
	status, stdout, stderr := w.shell(s.run, patience)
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
