package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"sluice/server/report"
	"sluice/tests/testkit"
	"sluice/tests/testkit/jsonkeys"
	"sluice/tests/testkit/need"
)

// resultType names the Go type of a JSON output whose keys depend on what happens during the run.
type resultType string

const (
	statusResult resultType = "status"
	stagesResult resultType = "stages"
	sweepResult  resultType = "sweep"
)

func (r resultType) keys(t *testing.T) []string {
	t.Helper()
	if r == statusResult {
		return jsonkeys.OfType[report.Cluster]()
	}
	text, err := os.ReadFile("../../../bench/command/measure/testdata/" + string(r) + ".keys")
	testkit.Check(t, err)
	return strings.Fields(string(text))
}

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
