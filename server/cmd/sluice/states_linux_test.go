package main

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/mvccpb"
	clientv3 "go.etcd.io/etcd/client/v3"

	"sluice/bench/process"
	"sluice/runtime/dbcheck"
	"sluice/server/cli/cmdline"
	"sluice/server/cli/tune"
	"sluice/stages/wire"
	"sluice/tests/testkit"
)

// state is a set of situations that a script meets. In each, an unrelated cluster serves the default port.
type state int

const (
	idle    state = 1 << iota // a member runs in ./default.etcd, with ./archive and ./backup.db
	wrong                     // the same, and the script has a wrong argument
	stopped                   // that member has stopped
	killed                    // it has been killed
	empty                     // the working directory is empty

	down       = stopped | killed
	everywhere = idle | down | empty
)

var stateNames = map[state]string{idle: "idle", wrong: "wrong", stopped: "stopped", killed: "killed", empty: "empty"}

const (
	defaultAddress = "127.0.0.1:2379"
	// These ports are below those that testkit chooses.
	freeAddress = "127.0.0.1:5000"
	listenFlags = "--listen-client-urls=http://127.0.0.1:5000 --advertise-client-urls=http://127.0.0.1:5000 " +
		"--listen-peer-urls=http://127.0.0.1:5001"

	scriptTimeout = 3 * time.Minute
)

// world is a working directory in one state. It exists only in a network namespace.
type world struct {
	*testing.T
	dir     string
	env     []string
	running map[*process.Daemon]*clientv3.Client
}

func newWorld(t *testing.T, j job) *world {
	w := &world{T: t, dir: testkit.ShortDir(t), running: map[*process.Daemon]*clientv3.Client{}}
	bin := t.TempDir()
	testkit.Check(t, os.Symlink(j.Program, filepath.Join(bin, "sluice")))
	testkit.Check(t, os.Symlink(j.Etcdctl, filepath.Join(bin, "etcdctl")))
	w.env = []string{
		"PATH=" + bin + ":/usr/bin:/bin", "XDG_RUNTIME_DIR=" + os.Getenv("XDG_RUNTIME_DIR"),
		"OTHER=" + defaultAddress, "FREE=" + freeAddress, "LISTEN=" + listenFlags,
	}
	other := testkit.Member(t, j.Program)
	other.Name, other.Client = "other", "http://"+defaultAddress
	w.start(other, clientv3.OpPut("/other", "x"))
	if j.State == empty {
		return w
	}
	d := testkit.Member(t, j.Program)
	d.Name, d.Dir = "m1", filepath.Join(w.dir, "default.etcd")
	d.Extra = append(d.Extra, "--archive-url="+filepath.Join(w.dir, "archive"))
	w.start(d)
	w.prepare("await sluice archive list archive") // so that the archive has every revision
	w.write(d, clientv3.OpPut("/a/1", "one"), clientv3.OpPut("/a/b/2", "two"), clientv3.OpPut("/c", "3"),
		clientv3.OpDelete("/a/1"))
	w.env = append(w.env, "URL="+strings.TrimPrefix(d.Client, "http://"))
	w.prepare("etcdctl --endpoints $URL snapshot save backup.db && " +
		"await sluice restore archive --to-revision 5 --data-dir $TMPDIR/d")
	w.env = append(w.env, "QUIET="+time.Now().Format(time.RFC3339Nano))
	if j.State&down != 0 {
		delete(w.running, d)
		if j.State == stopped {
			testkit.Check(t, d.Stop())
		}
		d.Kill()
	}
	return w
}

func (w *world) start(d *process.Daemon, ops ...clientv3.Op) {
	testkit.Start(w, d)
	w.running[d] = testkit.Connect(w, d)
	w.write(d, ops...)
}

func (w *world) write(d *process.Daemon, ops ...clientv3.Op) {
	for _, op := range ops {
		_, err := w.running[d].Do(w.Context(), op)
		testkit.Check(w, err)
	}
}

func (w *world) prepare(line string) {
	if status, _, stderr := w.shell(line, scriptTimeout/2); status != 0 {
		w.Fatalf("%s: %s", line, stderr)
	}
}

// shell runs a script. timeout limits its function await.
func (w *world) shell(line string, timeout time.Duration) (status int, stdout, stderr string) {
	prelude, err := os.ReadFile("testdata/prelude.sh")
	testkit.Check(w, err)
	ctx, cancel := context.WithTimeout(w.Context(), scriptTimeout)
	defer cancel()
	var out, errs strings.Builder
	cmd := exec.CommandContext(ctx, "bash", "--norc", "-c", string(prelude)+line)
	cmd.Dir, cmd.Stdout, cmd.Stderr = w.dir, &out, &errs
	cmd.Env = append(w.env, "TMPDIR="+testkit.ShortDir(w), fmt.Sprint("TIMEOUT=", timeout.Seconds()))
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
	_ = cmd.Run() // the status is -1 if it did not start or end
	return cmd.ProcessState.ExitCode(), out.String(), errs.String()
}

// facts maps the keys and settings of the running members, and the files that scripts can see, to their values.
func (w *world) facts() map[string]string {
	facts := map[string]string{}
	for d, client := range w.running {
		got, err := client.Get(w.Context(), "", clientv3.WithFromKey())
		testkit.Check(w, err)
		for _, kv := range got.Kvs {
			facts[d.Name+":"+string(kv.Key)] = "=" + string(kv.Value)
		}
		var out strings.Builder
		var settings []struct{ Name, Value string }
		args := []string{"--data-dir", d.Dir, "--timeout=1m", "-o=json"}
		cmdline.Run(w.Context(), tune.Command(), args, nil, &out, io.Discard)
		testkit.Check(w, json.Unmarshal([]byte(out.String()), &settings))
		for _, s := range settings {
			facts[d.Name+":"+s.Name] = "=" + s.Value
		}
	}
	for _, pattern := range []string{"*", "*/sluice-settings.json", "*/member/sluice-settings.json"} {
		paths, err := filepath.Glob(filepath.Join(w.dir, pattern))
		testkit.Check(w, err)
		for _, path := range paths {
			facts[strings.TrimPrefix(path, w.dir+"/")] = ""
		}
	}
	return facts
}

// changesSince describes how the facts have changed, and removes what is new in the working directory.
func (w *world) changesSince(before map[string]string) (changes []string) {
	after := w.facts()
	for _, name := range slices.Sorted(maps.Keys(after)) {
		if old, ok := before[name]; ok && old == after[name] {
			continue
		}
		value := after[name]
		if !strings.ContainsAny(name, ":/") {
			value = w.storedKeys(filepath.Join(w.dir, name))
			testkit.Check(w, os.RemoveAll(filepath.Join(w.dir, name)))
		}
		changes = append(changes, "+"+name+value)
	}
	for _, name := range slices.Sorted(maps.Keys(before)) {
		if _, ok := after[name]; !ok {
			changes = append(changes, "-"+name)
		}
	}
	return changes
}

// storedKeys lists the keys in dir, if it is a data directory.
func (w *world) storedKeys(dir string) string {
	file := filepath.Join(dir, "member", "snap", "db")
	if _, err := os.Stat(file); err != nil {
		return ""
	}
	var pairs []string
	all := wire.RangeRequest{Key: []byte{0}, RangeEnd: []byte{0}}
	_, err := dbcheck.Keys(w.Context(), file, all, func(kv *mvccpb.KeyValue) bool {
		pairs = append(pairs, string(kv.Key)+"="+string(kv.Value))
		return true
	})
	testkit.Check(w, err)
	return "{" + strings.Join(pairs, " ") + "}"
}
