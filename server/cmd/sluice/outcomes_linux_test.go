package main

import (
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"maps"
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

// The default form leaves out the long scripts and all releases but the latest.
func TestScriptsDoWhatTheyDid(t *testing.T) {
	if *inNamespace != "" {
		runJob(t)
		return
	}
	longtest.OnlyWithoutRace(t) // the programs are built without it
	etcdctl := process.NeedOracle(t).Etcdctl
	versions := []version{{head, testkit.Sluice(t), etcdctl}}
	for i, program := range process.NeedReleases(t) {
		if r := releases.All()[i]; longtest.Enabled() || r == releases.Latest() {
			versions = append(versions, version{r.Version, program, etcdctl})
		}
	}
	for in, name := range stateNames {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			outcomes := runEverywhere(t, versions, in)
			for i, v := range versions {
				confirmLostKeys(t, v, in, outcomes[i], outcomes[0])
				for row, got := range outcomes[i] {
					scripts()[row].check(t, v, got, outcomes[0][row])
				}
			}
		})
	}
}

func (s script) differenceOf(v version) *difference {
	for _, d := range s.except {
		if slices.Contains(strings.Fields(d.releases), v.Name) {
			return &d
		}
	}
	return nil
}

// unsteady matches the JSON keys that depend on the machine's speed while a member runs.
var unsteady = regexp.MustCompile(`(?i)\.(findings|advice|slow|gates|effective|record\.groups)\b`)

func (s script) check(t *testing.T, v version, got, current outcome) {
	switch d := s.differenceOf(v); {
	case d == nil && got.Summary != s.want:
		t.Errorf("%s: %s\n got %s\nwant %s\n%s", v.Name, s.run, got.Summary, s.want, got.Output)
	case d != nil && (got.Summary == s.want || !regexp.MustCompile("^"+d.got+"$").MatchString(got.Summary)):
		t.Errorf("%s: %s\n got %s\nwant %s, because %s\n%s", v.Name, s.run, got.Summary, d.got, d.reason, got.Output)
	case d == nil && strings.Contains(s.run, "json") && !strings.Contains(s.run, ".json") && got.JSONKeys == nil:
		t.Errorf("%s: %s prints no JSON:\n%s", v.Name, s.run, got.Output)
	}
	if lost := s.lostKeys(got, current); len(lost) > 0 {
		t.Errorf("%s no longer prints these keys of %s: %s", s.run, v.Name, lost)
	}
}

func (s script) lostKeys(old, current outcome) []string {
	return slices.DeleteFunc(slices.Clone(old.JSONKeys), func(key string) bool {
		return slices.Contains(current.JSONKeys, key) || s.in != down && unsteady.MatchString(key)
	})
}

// confirmLostKeys runs a release again if a key seems lost, and removes from old the keys that it does not repeat.
// Some optional keys appear only in a slow run, such as a benchmark's figures for each full second.
func confirmLostKeys(t *testing.T, v version, in state, old, current map[int]outcome) {
	var again map[int]outcome
	for row, got := range old {
		lost := scripts()[row].lostKeys(got, current[row])
		if len(lost) == 0 {
			continue
		}
		if again == nil {
			again = runEverywhere(t, []version{v}, in)[0]
		}
		if again[row].JSONKeys == nil { // a run without JSON disproves nothing
			continue
		}
		t.Logf("%s: ran %s again to confirm %s", v.Name, scripts()[row].run, lost)
		got.JSONKeys = slices.DeleteFunc(got.JSONKeys, func(key string) bool {
			return !slices.Contains(again[row].JSONKeys, key)
		})
		old[row] = got
	}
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
		if s.in&j.State != 0 && j.Version.has(s.since) && (!s.long || longtest.Enabled()) {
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
	if s.differenceOf(v) != nil { // it is expected to wait in vain
		patience = 2 * time.Second
	}
	before := w.facts()
	status, stdout, stderr := w.shell(s.run, patience)
	summary := []string{fmt.Sprint(status)}
	if found := regexp.MustCompile(s.match).FindAllString(stdout, -1); s.match != "" && found != nil {
		summary = append(summary, fmt.Sprint(slices.Compact(slices.Sorted(slices.Values(found)))))
	}
	keys := map[string]bool{}
	for decoder := json.NewDecoder(strings.NewReader(stdout)); ; {
		var value json.RawMessage
		if decoder.Decode(&value) != nil {
			break
		}
		addKeys(keys, "", value)
	}
	return outcome{
		Summary:  strings.Join(append(summary, w.changesSince(before)...), " "),
		JSONKeys: slices.Sorted(maps.Keys(keys)),
		Output:   fmt.Sprintf("%.500s%s", stdout, stderr[max(len(stderr)-500, 0):]),
	}
}

var memberID = regexp.MustCompile(`^[0-9a-f]{10,16}$`)

// addKeys adds the path of every key in value.
func addKeys(keys map[string]bool, path string, value json.RawMessage) {
	var object map[string]json.RawMessage
	var array []json.RawMessage
	if json.Unmarshal(value, &object) != nil && json.Unmarshal(value, &array) != nil {
		return
	}
	for name, field := range object {
		key := path + "." + memberID.ReplaceAllString(name, "ID")
		keys[key] = true
		addKeys(keys, key, field)
	}
	for _, element := range array {
		addKeys(keys, path+"[]", element)
	}
}
