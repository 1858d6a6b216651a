//go:build integration || long

package operations

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"sluice/bench/process"
	"sluice/bench/programs"
	"sluice/tests/testkit"
	"sluice/tests/testkit/external"
	"sluice/tests/testkit/need"
)

// stopOnceFilled starts cmd, and stops its process at a moment when it has a file with content open in dir. It
// returns false if the command has succeeded between two looks.
func stopOnceFilled(t *testing.T, cmd *exec.Cmd, dir string) bool {
	check(t, cmd.Start())
	for ctx := bounded(t); ctx.Err() == nil; {
		check(t, cmd.Process.Signal(syscall.SIGSTOP))
		var status syscall.WaitStatus
		_, err := syscall.Wait4(cmd.Process.Pid, &status, syscall.WUNTRACED, nil)
		if err == nil && status.Exited() && status.ExitStatus() == 0 {
			return false
		}
		if err != nil || !status.Stopped() {
			t.Fatalf("the command ended with status %v before it had a database: %v", status, err)
		}
		descriptors, _ := filepath.Glob("/proc/" + strconv.Itoa(cmd.Process.Pid) + "/fd/*")
		for _, path := range descriptors {
			target, _ := os.Readlink(path)
			info, err := os.Stat(path)
			if strings.HasPrefix(target, dir) && err == nil && info.Mode().IsRegular() && info.Size() > 0 {
				return true
			}
		}
		check(t, cmd.Process.Signal(syscall.SIGCONT))
		time.Sleep(200 * time.Microsecond)
	}
	t.Fatal("the command has opened no database")
	return false
}

// interruptWith sends a signal to a command while it has a database in dir. For SIGPIPE it closes the command's output.
func interruptWith(t *testing.T, signal syscall.Signal, dir string, args ...string) {
	r, w, err := os.Pipe()
	check(t, err)
	var cmd *exec.Cmd
	for ctx := bounded(t); ; {
		cmd = exec.CommandContext(ctx, testkit.Sluice(t), args...)
		cmd.Env, cmd.Stdout, cmd.Stderr = append(os.Environ(), "TMPDIR="+dir), w, w
		if stopOnceFilled(t, cmd, dir) {
			break
		}
		_ = cmd.Wait() // the process has been reaped
		check(t, os.RemoveAll(filepath.Join(dir, "member")))
	}
	check(t, w.Close())
	if signal == syscall.SIGPIPE {
		check(t, r.Close())
	} else {
		go func() { _, _ = io.Copy(io.Discard, r); _ = r.Close() }()
		check(t, cmd.Process.Signal(signal))
	}
	_ = cmd.Process.Signal(syscall.SIGCONT) // it may be dead
	_ = cmd.Wait()                          // most signals end it with an error
}

func wantEntries(t *testing.T, dir string, want ...string) {
	t.Helper()
	got, err := fs.Glob(os.DirFS(dir), "*")
	if err != nil || !slices.Equal(got, want) {
		t.Errorf("%s holds %q, want %q: %v", dir, got, want, err)
	}
}

func TestNoSignalLeavesADatabaseBehind(t *testing.T) {
	u, from := withArchive(t)
	u.awaitArchived(from, u.fill("/app/", 4000, 8, "secret"))
	url := strings.TrimPrefix(from, "--from=")
	for _, signal := range []syscall.Signal{syscall.SIGPIPE, syscall.SIGHUP, syscall.SIGKILL} {
		for _, args := range [][]string{
			{"history", "--prefix=/app/", from},
			{"revert", "--prefix=/first", from, "--endpoint", u.member.Client, "--timeout=1m"},
			{"archive", "verify", url},
		} {
			t.Run(args[0]+" "+signal.String(), func(t *testing.T) {
				dir := t.TempDir()
				interruptWith(t, signal, dir, args...)
				wantEntries(t, dir)
			})
		}
		t.Run("restore "+signal.String(), func(t *testing.T) {
			dir := t.TempDir()
			args := []string{"restore", url, "--data-dir", dir}
			interruptWith(t, signal, dir, args...)
			switch signal {
			case syscall.SIGKILL:
				check(t, exec.CommandContext(bounded(t), testkit.Sluice(t), args...).Run())
				wantEntries(t, dir, "member")
			case syscall.SIGPIPE:
				wantEntries(t, dir, "member")
			default:
				_, err := os.Stat(filepath.Join(dir, ".restore.tmp"))
				if !errors.Is(err, fs.ErrNotExist) {
					t.Errorf("the staging directory remains: %v", err)
				}
			}
		})
	}
}

func TestEndlessFilesAreRefusedByName(t *testing.T) {
	u, from := withArchive(t)
	for args, limit := range map[string]string{
		"--config-file=/dev/zero": "1 MiB",
		"--check-config --initial-cluster-state=auto --initial-root-password-file=/dev/zero": "1 MiB",
		"--check-config --auth-token=jwt,sign-method=RS256,priv-key=/dev/zero":               "64 MiB",
		"status --cacert=/dev/zero --endpoint=" + u.member.Client:                            "64 MiB",
		"history k --identity=/dev/zero " + from:                                             "64 MiB",
		"bench --against=/dev/zero --workload=put --ops=1 --endpoints=" + u.member.Client:    "64 MiB",
	} {
		cmd := exec.CommandContext(bounded(t), testkit.Sluice(t), strings.Fields(args)...)
		cmd.Dir = t.TempDir()
		out, err := cmd.CombinedOutput()
		want := "/dev/zero: file is larger than the limit of " + limit
		if err == nil || !strings.Contains(strings.Join(strings.Fields(string(out)), " "), want) {
			t.Errorf("sluice %s gives %v and\n%swant %q", args, err, out, want)
		}
	}
}

func TestManualTakesARevertBackWhateverItsKeys(t *testing.T) {
	u, _ := withArchive(t)
	const roles = "/registry/roles/shop/"
	u.put(roles+"a", `{"metadata":{"uid":"bystander"}}`)
	want := u.state()
	u.put("/registry/namespaces/shop", `{"apiVersion":"v1","kind":"Namespace","metadata":{"uid":"1"}}`)
	names := []string{"a b", `a"b`, "a'b", "a\nb", `a\b`, "a\x00b", "a\xffé", "a$(false)*%s", "a: ", "taken"}
	var target string
	for _, name := range names {
		target = u.put(roles+name, `{"apiVersion":"rbac.authorization.k8s.io/v1","kind":"Role","metadata":{}}`)
	}
	want[roles+"taken"] = u.state()[roles+"taken"]
	u.deletePrefix("/registry/")
	u.put(roles+"a", want[roles+"a"])
	out := u.run(0, "revert", "--namespace=shop", "--to-revision", target, "--apply", "--allow-unreadable")
	u.wantText(out, "Created 11 of 11")

	dir := t.TempDir()
	out += "Left " + roles + "taken: it changed meanwhile.\n"
	check(t, os.WriteFile(filepath.Join(dir, "revert.txt"), []byte(out), 0o600))
	page, err := os.ReadFile(filepath.Join(programs.Root(), "docs", "undo.md"))
	check(t, err)
	recipe := regexp.MustCompile("(?s)### Take the revert back.*?```sh\n(.*?)```").FindSubmatch(page)[1]
	cmd := exec.CommandContext(bounded(t), "sh", "-ec",
		strings.ReplaceAll(string(recipe), "127.0.0.1:2379", u.member.Client))
	cmd.Dir = dir
	cmd.Env = []string{"PATH=" + filepath.Dir(need.Oracle(t).Etcdctl) + ":" + os.Getenv("PATH")}
	printed, err := cmd.CombinedOutput()
	if err != nil {
		t.Errorf("the recipe gives %v:\n%s", err, printed)
	}
	u.wantState(want)
}

func TestPrintedCommandsNameTheSameWordsInAShell(t *testing.T) {
	t.Parallel()
	backup, _ := twoBackups(t)
	const odd = "a\x1b[2J\n\t'\\ b"
	dir := filepath.Join(t.TempDir(), odd)
	run := func(pattern string, args ...string) string {
		out, _ := exec.CommandContext(bounded(t), testkit.Sluice(t), args...).CombinedOutput()
		words := regexp.MustCompile(pattern).FindSubmatch(out)
		if words == nil || bytes.ContainsAny(out, "\x1b\t") {
			t.Fatalf("sluice %s printed %q", args[0], out)
		}
		read, err := exec.CommandContext(bounded(t), "bash", "-c", "printf '%s|' "+string(words[1])).Output()
		check(t, err)
		return string(read)
	}
	got := run(`usual settings and (.*)`, "restore", backup, "--name", odd, "--data-dir", dir)
	if want := "--name|" + odd + "|--data-dir|" + dir + "|"; got != want {
		t.Errorf("restore names %q, want %q", got, want)
	}
	check(t, os.Truncate(filepath.Join(dir, "member", "snap", "db"), 100))
	got = run(`    sluice (--name .*)`, "doctor", "--data-dir", dir)
	if want := "|--data-dir|" + dir + "|"; !strings.Contains(got, want) {
		t.Errorf("doctor names %q, want %q", got, want)
	}
}

func TestRestoreOfAFullStoreTakesWrites(t *testing.T) {
	t.Parallel()
	const quota = "--quota-backend-bytes=4000000"
	old := testkit.StartMember(t, quota)
	u := undoTest{t, old, connect(t, "", old)}
	u.put("deleted", "v")
	u.deletePrefix("deleted")
	u.put("leased", "v", clientv3.WithLease(u.lease()))
	var err error
	for i := 0; err == nil; i++ {
		_, err = u.client.Put(bounded(t), fmt.Sprint("key", i%3), fmt.Sprint(i, strings.Repeat("v", 100_000)))
	}
	if !errors.Is(err, rpctypes.ErrNoSpace) {
		t.Fatal(err)
	}
	backup := filepath.Join(t.TempDir(), "backup.db")
	snapshot, err := u.client.Snapshot(bounded(t))
	check(t, err)
	content, err := io.ReadAll(snapshot)
	check(t, errors.Join(err, snapshot.Close(), os.WriteFile(backup, content, 0o600)))
	want := u.state()

	byFlag := autoMembers(t, 1, quota, "--initial-restore="+backup)[0]
	byCommand := newCluster(t, testkit.Sluice(t)).Members[0]
	byCommand.Extra = append(byCommand.Extra, quota)
	check(t, exec.CommandContext(bounded(t), testkit.Sluice(t), "restore", backup, "--data-dir", byCommand.Dir,
		"--name", byCommand.Name).Run())
	for _, d := range []*process.Daemon{byFlag, byCommand} {
		startDaemon(t, d)
		restored := undoTest{t, d, connect(t, "", d)}
		restored.wantState(want)
		restored.put("new", strings.Repeat("v", 1_000_000))
	}
	// Network file systems report a full volume only when the file is synced.
	for _, call := range []string{"pwrite64", "fsync"} {
		t.Run("no room at "+call, func(t *testing.T) {
			d := restoreWithoutRoomForACopy(t, backup, call)
			startDaemon(t, d)
			undoTest{t, d, connect(t, "", d)}.wantState(want)
		})
	}
}

// restoreWithoutRoomForACopy restores a member while one system call fails for the defragmented copy.
func restoreWithoutRoomForACopy(t *testing.T, backup, call string) *process.Daemon {
	external.Need(t)
	strace, err := exec.LookPath("strace")
	if err != nil {
		need.SkipMissing(t, err)
	}
	d := newCluster(t, testkit.Sluice(t)).Members[0]
	out, err := exec.CommandContext(bounded(t), strace, "-f", "-o", os.DevNull, "-e", "inject="+call+":error=ENOSPC",
		"-P", filepath.Join(d.Dir, ".restore.tmp/snap/db.defragmented"),
		testkit.Sluice(t), "restore", backup, "--data-dir", d.Dir, "--name", d.Name).CombinedOutput()
	if err != nil || call == "pwrite64" && !bytes.Contains(out, []byte("Not defragmenting")) {
		t.Fatalf("%v\n%s", err, out)
	}
	return d
}
