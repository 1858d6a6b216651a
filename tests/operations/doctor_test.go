//go:build integration || long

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
	"sluice/tests/testkit/need"
)

const doctorSegment = "0000000000000000-0000000000000000.wal"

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
