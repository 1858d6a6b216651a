//go:build integration || long

package conformance

import (
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"sluice/bench/process"
	"sluice/tests/testkit/need"
)

// host is a directory tree as an operator has prepared it, and the checks that it is still intact.
type host struct {
	t      *testing.T
	root   string
	checks []func() error
}

// newHost returns an empty tree that other users can enter.
func newHost(t *testing.T) *host {
	root, err := os.MkdirTemp("", "sluice-host-")
	h := &host{t: t, root: root}
	h.do(err)
	h.do(os.Chmod(root, 0o755))
	t.Cleanup(func() { _ = os.RemoveAll(root) })
	return h
}

func (h *host) do(err error) {
	h.t.Helper()
	if err != nil {
		h.t.Fatal(err)
	}
}

func (h *host) path(name string) string { return filepath.Join(h.root, name) }

// keep checks later that name is still the same directory, link or file.
func (h *host) keep(name string) {
	before, err := os.Lstat(h.path(name))
	h.do(err)
	h.checks = append(h.checks, func() error {
		after, err := os.Lstat(h.path(name))
		if err == nil && (!os.SameFile(before, after) || before.Mode().IsRegular() && before.Size() != after.Size()) {
			return fmt.Errorf("%s was replaced", name)
		}
		return err
	})
}

func (h *host) mkdir(names ...string) {
	for _, name := range names {
		h.do(os.MkdirAll(h.path(name), 0o700))
		h.keep(name)
	}
}

// litter puts files of other programs into the directories.
func (h *host) litter(dirs ...string) {
	for _, dir := range dirs {
		h.mkdir(dir+"/lost+found", dir+"/tmp")
		for _, name := range []string{"tmp/1", "notes.tmp", "tmpfile", "db.tmp.saved", "0.snap", "a.broken", ".probe"} {
			h.do(os.WriteFile(h.path(dir+"/"+name), []byte("foreign"), 0o600))
			h.keep(dir + "/" + name)
		}
	}
}

func (h *host) link(name, target string) {
	h.mkdir(target)
	h.do(os.Symlink(h.path(target), h.path(name)))
	h.keep(name)
}

func (h *host) mount(name string) {
	h.do(os.MkdirAll(h.path(name), 0o700))
	if err := syscall.Mount("tmpfs", h.path(name), "tmpfs", 0, "size=100m"); err != nil {
		need.SkipMissing(h.t, fmt.Errorf("a mount point needs the right to mount: %w", err))
	}
	h.t.Cleanup(func() { _ = syscall.Unmount(h.path(name), syscall.MNT_DETACH) })
	h.keep(name)
}

// restrict gives a directory a mode that binds its owner too.
func (h *host) restrict(name string, mode fs.FileMode) {
	h.do(os.Chmod(h.path(name), mode))
	h.t.Cleanup(func() { _ = os.Chmod(h.path(name), 0o700) })
}

// dropPrivileges makes d run as the owner of the tree, without root's exemption from permissions.
func (h *host) dropPrivileges(d *process.Daemon) {
	if os.Geteuid() != 0 {
		return
	}
	setpriv, err := exec.LookPath("setpriv")
	if err != nil {
		need.SkipMissing(h.t, err)
	}
	d.Under = []string{setpriv, "--bounding-set=-all", "--inh-caps=-all"}
}

func (h *host) verify() {
	h.t.Helper()
	for _, check := range h.checks {
		if err := check(); err != nil {
			h.t.Error(err)
		}
	}
}

// layout prepares a host for the data directory data and the log directory wal, which is empty for the default.
type layout struct {
	data, wal string
	prepare   func(h *host)
}

func (l layout) apply(h *host, d *process.Daemon) {
	l.prepare(h)
	h.dropPrivileges(d)
	d.Dir = h.path(l.data)
	d.Extra = append(d.Extra, "--snapshot-count=3", "--max-snapshots=1")
	if l.wal != "" {
		d.Extra = append(d.Extra, "--wal-dir="+h.path(l.wal))
	}
}

const oddName = `a[1 *?\ü%s:#`

func layouts() map[string]layout {
	return map[string]layout{
		"foreign files": {"data", "", func(h *host) {
			h.litter("data", "data/member", "data/member/snap", "data/member/wal", "data/member/wal.tmp")
		}},
		"links": {"data", "wal", func(h *host) {
			h.link("data", "1")
			h.link("data/member", "2")
			h.link("data/member/snap", "3")
			h.link("wal", "4")
		}},
		"mount points": {"data", "wal", func(h *host) {
			for _, dir := range []string{"data", "data/member", "data/member/snap", "wal"} {
				h.mount(dir)
				h.mkdir(dir + "/lost+found")
			}
		}},
		"read-only parents": {"p/data", "q/wal", func(h *host) {
			h.mkdir("p/data/member", "q/wal")
			h.restrict("p/data", 0o500)
			h.restrict("p", 0o100)
			h.restrict("q", 0o100)
		}},
		"unusual characters":        {oddName + "/data", oddName + "/wal/", func(*host) {}},
		"data inside the log's dir": {"volume/data", "volume", func(h *host) { h.mkdir("volume") }},
	}
}

// exercise uses all files of a running member, restarts it, and expects the keys that it had before.
func exercise(t *testing.T, d *process.Daemon, keys ...string) {
	t.Helper()
	s := attach(t, d)
	for i := range 8 {
		keys = append(keys, fmt.Sprint("k", i))
		s.put(t, keys[len(keys)-1], "v")
	}
	if _, err := s.c.Defragment(within(t, time.Minute), d.Client); err != nil {
		t.Fatal(err)
	}
	d.Kill()
	start(t, d)
	s = attach(t, d)
	for _, key := range keys {
		if len(s.get(t, key).Kvs) != 1 {
			t.Errorf("%s is missing after the restart", key)
		}
	}
}

func TestFounderUsesPreparedDirectories(t *testing.T) {
	t.Parallel()
	for name, l := range layouts() {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			h, d := newHost(t), sluice(t, quickElections()...)
			l.apply(h, d)
			start(t, d)
			exercise(t, d)
			stopped(t, d)
			h.verify()
		})
	}
}

func TestUnusableDirectoryIsNamed(t *testing.T) {
	t.Parallel()
	dangling := func(name string) func(*host) {
		return func(h *host) {
			h.mkdir(filepath.Dir(name))
			h.do(os.Symlink(h.path("unmounted/volume"), h.path(name)))
		}
	}
	restricted := func(name string, mode fs.FileMode) func(*host) {
		return func(h *host) {
			h.mkdir(name)
			h.restrict(name, mode)
		}
	}
	for _, c := range []struct {
		prepare func(*host)
		want    string
	}{
		{dangling("data"), "/data is a link to"},
		{dangling("wal"), "/wal is a link to"},
		{dangling("data/member/snap/db"), "/db is a link to"},
		{restricted("wal", 0o300), "cannot use log directory"},
		{restricted("wal", 0o500), "cannot use log directory"},
		{restricted("data/member/snap", 0o500), "cannot write to data directory"},
	} {
		h, d := newHost(t), sluice(t)
		layout{"data", "wal", c.prepare}.apply(h, d)
		t.Cleanup(d.Kill)
		if err := d.Start(t.Context()); err == nil || !strings.Contains(d.Log(), c.want) {
			t.Errorf("want an error with %q, got %v", c.want, err)
		}
		h.verify()
	}
}
