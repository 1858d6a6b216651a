package command_test

import (
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"sluice/bench/process"
	"sluice/tests/testkit/longtest"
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

func TestLocalNamesABusyPort(t *testing.T) {
	t.Parallel()
	port := freePort(t)
	busy := fmt.Sprint("127.0.0.1:", port+10001)
	l, err := net.Listen("tcp", busy)
	must(t, err)
	defer func() { must(t, l.Close()) }()
	wantAll(t, start(t, nil, "local", "--port", fmt.Sprint(port)).finish(1), busy, "already in use", "--port")
}

func TestLocalSurvivesALostQuorumAndRestartsAMember(t *testing.T) {
	longtest.Only(t)
	t.Parallel()
	port := fmt.Sprint(freePort(t))
	p, pids := startLocal(t, nil, "--port", port)
	client := connect(t, &process.Daemon{Client: "http://127.0.0.1:" + port})
	_, err := client.Put(t.Context(), "key", "value")
	must(t, err)
	printed := func(pattern string) (match []string) {
		p.await(pattern, func() bool {
			match = regexp.MustCompile(pattern).FindStringSubmatch(p.stderr.String())
			return match != nil
		})
		return match
	}
	must(t, syscall.Kill(pids[1], syscall.SIGKILL))
	printed("2 of 3 members")
	must(t, syscall.Kill(pids[2], syscall.SIGKILL))
	restart := printed(`(?s)lost its quorum.*To start m3 again, run:\n(.*m3.stopped)`)[1]
	must(t, exec.Command("/bin/sh", "-c", restart).Run())
	pid, err := strconv.Atoi(printed(`Started m3 again, with the pid (\d+)`)[1])
	must(t, err)
	p.await("the quorum's return", func() bool {
		resp, err := client.Get(t.Context(), "key")
		return err == nil && len(resp.Kvs) == 1
	})
	logs, err := filepath.Glob(filepath.Join(p.temp, "*", "m3.log"))
	must(t, err)
	log, err := os.ReadFile(strings.Join(logs, ""))
	if runs := strings.Count(string(log), "starting an etcd server"); err != nil || runs != 2 {
		t.Errorf("the log of m3 has %d runs: %v", runs, err)
	}
	must(t, p.cmd.Process.Signal(syscall.SIGTERM))
	if out := p.finish(0); strings.Contains(out, "Started m2") {
		t.Errorf("m2 did not stay down: %s", out)
	} else {
		wantAll(t, out, "m3 m3.log", "member m2 exited (signal: killed)")
	}
	wantGone(t, append(pids, pid))
}

func TestLocalShowsWhyAMemberDoesNotStart(t *testing.T) {
	t.Parallel()
	p := start(t, nil, "local", "--members", "1", "--port", fmt.Sprint(freePort(t)),
		"--sluice-flags=--heartbeat-interval=0")
	wantAll(t, p.finish(1), "member m1 exited", "--heartbeat-interval")
}

func TestLocalKeepsTheDataInDir(t *testing.T) {
	longtest.Only(t)
	t.Parallel()
	port, dir := fmt.Sprint(freePort(t)), t.TempDir()
	for version := range int64(2) {
		p, pids := startLocal(t, nil, "-port", port, "-dir", dir)
		resp, err := connect(t, &process.Daemon{Client: "http://127.0.0.1:" + port}).Put(t.Context(), "key", "value")
		must(t, err)
		if resp.Header.Revision != 2+version {
			t.Errorf("start %d: the put has revision %d", version+1, resp.Header.Revision)
		}
		must(t, p.cmd.Process.Signal(os.Interrupt))
		p.finish(0)
		wantGone(t, pids)
	}
}
