//go:build long

package operations

import (
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"sluice/tests/testkit"
	"sluice/tests/testkit/need"
)

func TestSnapshotBeginsBeforeItsCheckButDamageLeavesNoUsableFile(t *testing.T) {
	t.Parallel()
	etcdutl, dir := need.Oracle(t).Etcdutl, t.TempDir()
	d := testkit.StartMember(t, "--scrub-interval=0")
	client := connect(t, "", d)
	for i := range 4 {
		check(t, errOf(client.Put(bounded(t), fmt.Sprint("filler", i), strings.Repeat("x", 1<<20))))
	}
	check(t, errOf(client.Put(bounded(t), "bad", scrubbedValue)))
	restores := func(file string, flags ...string) (accepted int) {
		for _, command := range [][]string{{etcdutl, "snapshot", "restore"}, {testkit.Sluice(t), "restore"}} {
			args := append(command[1:], file, "--data-dir", filepath.Join(t.TempDir(), "data"))
			if exec.CommandContext(bounded(t), command[0], append(args, flags...)...).Run() == nil {
				accepted++
			}
		}
		return accepted
	}
	save := func(file string) error {
		return errOf(testkit.Etcdctl(bounded(t), d, "--dial-timeout=1m", "--command-timeout=1m",
			"snapshot", "save", file))
	}
	sound, cut, refused := filepath.Join(dir, "sound"), filepath.Join(dir, "cut"), filepath.Join(dir, "refused")
	check(t, save(sound))
	if restores(sound) != 2 {
		t.Fatal("a sound snapshot was refused")
	}

	scrubReplace(t, d, "original value", "modified value")
	response, err := client.SnapshotWithVersion(bounded(t))
	if err != nil {
		t.Fatalf("the first response waited for the check: %v", err)
	}
	received, err := io.ReadAll(response.Snapshot)
	wantDataLoss(t, err, "bad")
	check(t, os.WriteFile(cut, received, 0o600))
	if len(received)%512 != 0 { // clients look for a checksum if 32 bytes are left over
		t.Errorf("%d bytes could pass for a file with a checksum", len(received))
	}
	if restores(cut)+restores(cut, "--skip-hash-check") > 0 {
		t.Error("the incomplete snapshot was restored")
	}
	if out, err := exec.CommandContext(bounded(t), etcdutl, "snapshot", "status", cut).Output(); err == nil {
		t.Errorf("the incomplete snapshot has a status: %s", out)
	}
	err = save(refused)
	if files, _ := filepath.Glob(refused + "*"); err == nil || len(files) > 0 {
		t.Errorf("etcdctl left %v: %v", files, err)
	}
}
