//go:build long

package command_test

import (
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"sluice/bench/process"
)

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
