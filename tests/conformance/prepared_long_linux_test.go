//go:build long

package conformance

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"sluice/tests/testkit"
	"sluice/tests/testkit/external"
	"sluice/tests/testkit/need"
)

// The joining member gets a snapshot. Afterwards, etcd takes its place on the same directories.
func TestJoinerUsesPreparedDirectoriesAndEtcdOpensThem(t *testing.T) {
	t.Parallel()
	for name, l := range layouts() {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			program := testkit.Sluice(t)
			c := describe(t, []string{program}, false,
				append(quickElections(), "--snapshot-count=3", "--snapshot-catchup-entries=1")...)
			h := newHost(t)
			h.do(c.Start(t.Context()))
			founder := attach(t, c.Members[0])
			for range 10 {
				founder.put(t, "old", "v")
			}
			d, err := c.Announce(within(t, time.Minute), program, false)
			h.do(err)
			l.apply(h, d)
			start(t, d)
			exercise(t, d, "old")
			stopped(t, d)
			h.verify()
			if name == "foreign files" { // etcd itself fails on these in its snapshot directory
				h.do(errors.Join(os.RemoveAll(h.path("data/member/snap/tmp")), os.Remove(h.path("data/member/snap/0.snap"))))
			}
			if name == "read-only parents" { // etcd needs a writable data directory
				h.restrict("p/data", 0o700)
			}
			d.Program = need.Oracle(t).Etcd
			start(t, d)
			if len(attach(t, d).get(t, "k7").Kvs) != 1 {
				t.Error("etcd lacks a key")
			}
		})
	}
}

// etcdutl restores only into a new directory, so operators copy its result into the prepared ones.
func TestRestoredMemberUsesPreparedDirectories(t *testing.T) {
	t.Parallel()
	tools, source := need.Oracle(t), serve(t, quickElections()...)
	source.put(t, "old", "v")
	backup := filepath.Join(t.TempDir(), "backup")
	if _, err := testkit.Etcdctl(within(t, time.Minute), source.Daemon, "snapshot", "save", backup); err != nil {
		t.Fatal(err)
	}
	for name, l := range layouts() {
		t.Run(name, func(t *testing.T) {
			h, d := newHost(t), sluice(t, quickElections()...)
			restored := d.Dir
			run(within(t, time.Minute), t, tools.Etcdutl, "snapshot", "restore", backup, "--data-dir", restored,
				"--name=m1", "--initial-cluster=m1="+d.Peer, "--initial-advertise-peer-urls="+d.Peer)
			l.apply(h, d)
			if l.wal == "" {
				l.wal = l.data + "/member/wal"
			}
			for from, to := range map[string]string{"snap": l.data + "/member/snap", "wal": l.wal} {
				h.do(os.MkdirAll(h.path(to), 0o700))
				run(t.Context(), t, "cp", "-r", "--sparse=always", filepath.Join(restored, "member", from)+"/.", h.path(to))
			}
			start(t, d)
			exercise(t, d, "old")
			stopped(t, d)
			h.verify()
		})
	}
}

// traced returns the command under which a daemon's system calls suffer an strace fault.
func traced(t *testing.T, calls, fault string) []string {
	t.Helper()
	external.Need(t)
	strace, err := exec.LookPath("strace")
	if err == nil {
		err = exec.Command(strace, "-o", os.DevNull, "true").Run()
	}
	if err != nil {
		need.SkipMissing(t, fmt.Errorf("strace cannot inject faults here: %w", err))
	}
	return []string{
		strace, "-D", "-f", "-qq", "-o", os.DevNull,
		"-e", "trace=" + calls, "-e", "inject=" + calls + ":" + fault,
	}
}

func TestFirstStartNeedsNoHardLinks(t *testing.T) {
	t.Parallel()
	d := sluice(t, quickElections()...)
	d.Under = traced(t, "linkat", "error=EPERM")
	start(t, d)
	exercise(t, d)
}

// The process is killed before the n-th call of each kind, for every n that a first start reaches on one thread.
func TestFirstStartSurvivesAKillAtEveryStep(t *testing.T) {
	t.Parallel()
	for _, call := range []string{"mkdirat", "linkat", "/^renameat", "fallocate", "fsync", "fdatasync"} {
		t.Run(strings.TrimLeft(call, "/^"), func(t *testing.T) {
			t.Parallel()
			for n := 1; ; n++ {
				h, d := newHost(t), sluice(t, quickElections()...)
				layout{"data", "wal", func(h *host) { h.litter("wal") }}.apply(h, d)
				d.Under = traced(t, call, fmt.Sprint("signal=KILL:when=", n))
				survived := d.Start(t.Context()) == nil
				d.Kill()
				if survived {
					if n == 1 {
						t.Error("the first start was never killed")
					}
					return
				}
				d.Under = nil
				start(t, d)
				attach(t, d).put(t, "k", "v")
				d.Kill()
				h.verify()
			}
		})
	}
}
