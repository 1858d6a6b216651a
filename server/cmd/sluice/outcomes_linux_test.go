//go:build integration || long

package main

import (
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"net"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"sluice/tests/testkit"
	"sluice/tests/testkit/jsonkeys"
	"sluice/tests/testkit/longtest"
	"sluice/tests/testkit/need"
)

var inNamespace = flag.String("in-namespace", "", "internal: the job of a child of TestScriptsDoWhatTheyDid, in JSON")

// The long scripts need the tag long.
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
