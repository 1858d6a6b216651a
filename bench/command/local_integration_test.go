//go:build integration || long

package command_test

import (
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"sluice/tests/testkit/need"
)

// startLocal runs sluice local until it has printed its suggestions, and returns its members' process IDs.
func startLocal(t *testing.T, env []string, args ...string) (p *program, pids []int) {
	t.Helper()
	p = start(t, env, append([]string{"local"}, args...)...)
	p.await("the last suggestion", func() bool { return strings.Contains(p.stdout.String(), "tune --cluster") })
	for _, row := range regexp.MustCompile(`/pipeline +(\d+)\n`).FindAllStringSubmatch(p.stdout.String(), -1) {
		pid, err := strconv.Atoi(row[1])
		must(t, err)
		pids = append(pids, pid)
	}
	return p, pids
}

func wantGone(t *testing.T, pids []int) {
	t.Helper()
	for _, pid := range pids {
		if err := syscall.Kill(pid, 0); !errors.Is(err, syscall.ESRCH) {
			t.Errorf("process %d is still there: %v", pid, err)
		}
	}
}

func TestLocalPrintsCommandsThatWorkAndIgnoresTheUsersEnvironment(t *testing.T) {
	t.Parallel()
	path := "PATH=" + filepath.Dir(need.Sluice(t)) + ":" + filepath.Dir(need.Oracle(t).Etcdctl)
	precious := t.TempDir()
	p, pids := startLocal(t, []string{
		path, "ETCD_DATA_DIR=" + precious, "ETCD_WAL_DIR=" + precious, "ETCD_CONFIG_FILE=" + precious + "/etcd.yaml",
	}, "--port", fmt.Sprint(freePort(t)))
	if len(pids) != 3 {
		t.Fatalf("want three members:\n%s", &p.stdout)
	}
	page, err := http.Get(regexp.MustCompile(`http://\S+/pipeline`).FindString(p.stdout.String()))
	must(t, err)
	if err := page.Body.Close(); err != nil || page.StatusCode != http.StatusOK {
		t.Errorf("the pipeline page: %s, %v", page.Status, err)
	}
	_, script, _ := strings.Cut(p.stdout.String(), "another terminal:")
	if regexp.MustCompile(`sluice tune .*=`).MatchString(script) {
		t.Errorf("a setting is changed although no value is known to beat its default:%s", script)
	}
	script = strings.TrimSpace(script) + "\n" + regexp.MustCompile(`sluice tune --cluster .*`).FindString(script) +
		" flight-bytes=1MiB"
	// On a busy machine, sluice status can find a slow stage.
	script = regexp.MustCompile(`sluice status .*`).ReplaceAllString(script, "$0 || test $$? = 1")
	shell := exec.Command("/bin/sh", "-ec", strings.Replace(script, "--ops 2000", "--ops 100", 1))
	shell.Env, shell.Dir = []string{path, "XDG_RUNTIME_DIR=" + p.temp}, t.TempDir()
	out, err := shell.CombinedOutput()
	if err != nil {
		t.Fatalf("%s: %v\n%s", script, err, out)
	}
	wantAll(t, string(out), "OK\n", "Live voters", "mean put request", "Mean fsync:", "Advice:",
		"mailbox-propose", "m3: ok: flight-bytes=1MiB")

	must(t, p.cmd.Process.Signal(syscall.SIGTERM))
	p.finish(0)
	wantGone(t, pids)
	if files, err := os.ReadDir(precious); err != nil || len(files) > 0 {
		t.Errorf("the user's data directory holds %v: %v", files, err)
	}
}
