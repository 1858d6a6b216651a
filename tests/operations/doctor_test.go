package operations

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"sluice/bench/process"
	"sluice/tests/testkit"
	"sluice/tests/testkit/longtest"
	"sluice/tests/testkit/need"
)

const doctorSegment = "0000000000000000-0000000000000000.wal"

func doctorCluster(t *testing.T, program string, size int, flags ...string) *process.Cluster {
	t.Helper()
	c := newCluster(t, slices.Repeat([]string{program}, size)...)
	for _, d := range c.Members {
		d.Extra = slices.Concat(d.Extra, []string{"--heartbeat-interval=30", "--election-timeout=300"}, flags)
	}
	return c
}

// writeForDoctor writes the key that recovery must preserve, and waits until every member has it.
func writeForDoctor(t *testing.T, c *process.Cluster) {
	t.Helper()
	check(t, c.Start(t.Context()))
	client := connect(t, "", c.Members...)
	for i := range 20 {
		eventually(t, func(ctx context.Context) error {
			return errOf(client.Put(ctx, fmt.Sprint("k", i), strings.Repeat("v", 500)))
		})
	}
	for _, d := range c.Members {
		wantDoctorData(t, d)
	}
}

func wantDoctorData(t *testing.T, d *process.Daemon) {
	t.Helper()
	client := connect(t, "", d)
	eventually(t, func(ctx context.Context) error {
		response, err := client.Get(ctx, "k19")
		if err == nil && len(response.Kvs) != 1 {
			t.Fatalf("%s has lost the last write", d.Name)
		}
		return err
	})
}

// fileStates lists the mode, modification time and content hash of everything under dir. Segments are mostly
// preallocated zeros, so only the start of a file is hashed.
func fileStates(t *testing.T, dir string) (states []string) {
	t.Helper()
	check(t, filepath.Walk(dir, func(path string, info fs.FileInfo, err error) error {
		check(t, err)
		hash := sha256.New()
		if info.Mode().IsRegular() {
			f, err := os.Open(path)
			check(t, err)
			check(t, errOf(io.Copy(hash, io.LimitReader(f, 1<<20))))
			check(t, f.Close())
		}
		sum := hex.EncodeToString(hash.Sum(nil))
		states = append(states, fmt.Sprint(path, info.Mode(), info.Size(), info.ModTime(), sum))
		return nil
	}))
	return states
}

// runDoctor runs sluice doctor, and checks its exit code and that its output has all words.
func runDoctor(t *testing.T, args []string, code int, words ...string) string {
	t.Helper()
	cmd := exec.CommandContext(bounded(t), testkit.Sluice(t), append([]string{"doctor"}, args...)...)
	out, _ := cmd.CombinedOutput()
	missing := slices.ContainsFunc(words, func(word string) bool { return !strings.Contains(string(out), word) })
	if cmd.ProcessState.ExitCode() != code || missing {
		t.Fatalf("doctor %q: %v, want code %d and %q in:\n%s", args, cmd.ProcessState, code, words, out)
	}
	return string(out)
}

// examine is runDoctor for a stopped member. It also checks that no file changes.
func examine(t *testing.T, d *process.Daemon, code int, words ...string) string {
	t.Helper()
	args := []string{"--data-dir", d.Dir}
	if i := slices.Index(d.Extra, "--wal-dir"); i >= 0 {
		args = append(args, d.Extra[i:i+2]...)
	}
	before := fileStates(t, d.Dir)
	report := runDoctor(t, args, code, words...)
	if after := fileStates(t, d.Dir); !slices.Equal(before, after) {
		t.Fatalf("doctor changed files:\n%q\n%q", before, after)
	}
	return report
}

// followAdvice runs the commands of the option that mentions phrase.
func followAdvice(t *testing.T, d *process.Daemon, report, phrase string) {
	t.Helper()
	_, option, found := strings.Cut(report, phrase)
	if !found {
		t.Fatalf("no option with %q in:\n%s", phrase, report)
	}
	option, _, _ = strings.Cut(option, "\n\n")
	for _, line := range strings.Split(option, "\n    ")[1:] {
		words := strings.Fields(line)
		switch {
		case words[0] == "sluice" && words[1] == "--name":
			d.Extra = slices.Concat(d.Extra, words[1:])
			startAs(t, d, testkit.Sluice(t))
			continue
		case words[0] == "sluice":
			words[0] = testkit.Sluice(t)
		case words[0] == "etcdctl":
			words[0] = need.Oracle(t).Etcdctl
		}
		eventually(t, func(context.Context) error {
			out, err := exec.CommandContext(bounded(t), words[0], words[1:]...).CombinedOutput()
			// On a slow machine, an attempt that timed out can have taken effect.
			text := string(out)
			repeated := strings.Contains(text, "member not found") || strings.Contains(text, "already exists")
			if err != nil && (!repeated || !strings.HasPrefix(line, "etcdctl")) {
				return fmt.Errorf("%s: %w: %s", line, err, out)
			}
			return nil
		})
		if words[1] == "restore" {
			examine(t, d, 0, "is sound")
		}
	}
	wantDoctorData(t, d)
}

func overwriteAt(t *testing.T, path string, offset int64, content []byte) {
	t.Helper()
	f, err := os.OpenFile(path, os.O_WRONLY, 0)
	check(t, err)
	check(t, errOf(f.WriteAt(content, offset)))
	check(t, f.Close())
}

func zeroDataPages(t *testing.T, d *process.Daemon) {
	t.Helper()
	path := filepath.Join(d.Dir, "member", "snap", "db")
	info, err := os.Stat(path)
	check(t, err)
	metaBytes := int64(2 * os.Getpagesize())
	overwriteAt(t, path, metaBytes, make([]byte, min(info.Size()-metaBytes, 1<<20)))
}

func punchLog(t *testing.T, walDir string) {
	t.Helper()
	overwriteAt(t, filepath.Join(walDir, doctorSegment), 4096, make([]byte, 512))
}

func TestDoctorExaminesAStoppedMemberWithoutChangingIt(t *testing.T) {
	t.Parallel()
	c := doctorCluster(t, testkit.Sluice(t), 1)
	d := c.Members[0]
	runDoctor(t, nil, 2, "--data-dir is required")
	runDoctor(t, []string{"--data-dir", d.Dir}, 2, "no such file")
	runDoctor(t, []string{"--data-dir", t.TempDir()}, 2, "holds no member's data")
	writeForDoctor(t, c)
	runDoctor(t, []string{"--data-dir", d.Dir}, 2, "running member")
	d.Kill()

	overwriteAt(t, filepath.Join(d.Dir, "member", "wal", doctorSegment), 512<<10, []byte("a torn write"))
	examine(t, d, 0, "is sound", "(m1)", "incomplete write", "no checksum")

	zeroDataPages(t, d)
	followAdvice(t, d, examine(t, d, 1, "Damaged:\n  - database", "Intact:\n  - write-ahead log"), "rebuilds it")
}

func TestDoctorAcceptsDirectoriesOfEtcdAndThePreviousRelease(t *testing.T) {
	longtest.Only(t)
	t.Parallel()
	for _, program := range append(need.Releases(t), need.Oracle(t).Etcd) {
		c := doctorCluster(t, program, 1, "--snapshot-count=8")
		d := c.Members[0]
		writeForDoctor(t, c)
		runDoctor(t, []string{"--data-dir", d.Dir}, 2, "running member")
		d.Kill()
		examine(t, d, 0, "is sound", "(m1)")
	}
}

func TestDoctorsCommandsReplaceAMember(t *testing.T) {
	longtest.Only(t)
	t.Parallel()
	c := doctorCluster(t, testkit.Sluice(t), 3, "--snapshot-count=8")
	d := c.Members[1]
	walDir := d.Dir + "-wal"
	d.Extra = append(d.Extra, "--wal-dir", walDir)
	writeForDoctor(t, c)
	check(t, d.Stop())
	runDoctor(t, []string{"--data-dir", d.Dir}, 1, "no write-ahead log", "--wal-dir WAL_DIR")

	zeroDataPages(t, d)
	punchLog(t, walDir)
	followAdvice(t, d, examine(t, d, 1, "is damaged at offset"), "replace this member")
}

func TestDoctorsCommandsRecoverAClusterOfTwo(t *testing.T) {
	longtest.Only(t)
	t.Parallel()
	c := doctorCluster(t, testkit.Sluice(t), 2)
	survivor, d := c.Members[0], c.Members[1]
	writeForDoctor(t, c)
	check(t, d.Stop())
	punchLog(t, filepath.Join(d.Dir, "member", "wal"))
	report := examine(t, d, 1, "Restart m1 once with --force-new-cluster")

	check(t, survivor.Stop())
	survivor.Extra = append(survivor.Extra, "--force-new-cluster")
	check(t, survivor.Start(t.Context()))
	followAdvice(t, d, report, "add this member again")
}

func TestDoctorsCommandsRestoreASingleMember(t *testing.T) {
	longtest.Only(t)
	t.Parallel()
	c := doctorCluster(t, testkit.Sluice(t), 1)
	d := c.Members[0]
	writeForDoctor(t, c)
	check(t, d.Stop())
	punchLog(t, filepath.Join(d.Dir, "member", "wal"))
	followAdvice(t, d, examine(t, d, 1, "Intact:\n  - database"), "own database")

	check(t, d.Stop())
	zeroDataPages(t, d)
	backup := filepath.Join(d.Dir, "member.damaged", "snap", "db") + " --skip-hash-check"
	report := strings.ReplaceAll(examine(t, d, 1, "member.damaged-2"), "BACKUP_FILE", backup)
	followAdvice(t, d, report, "newest backup")
}
