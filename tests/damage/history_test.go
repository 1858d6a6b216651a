//go:build integration || long

package damage

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"sluice/bench/process"
	"sluice/tests/testkit"
	"sluice/tests/testkit/need"
)

// restoreBackup restores a backup into dir with the member and cluster IDs that d already has.
func restoreBackup(t *testing.T, d *process.Daemon, backup []byte, dir string) {
	t.Helper()
	path := filepath.Join(tempDir(t), "backup")
	must(t, os.WriteFile(path, backup, 0o600))
	out, err := exec.CommandContext(t.Context(), need.Oracle(t).Etcdutl, "snapshot", "restore", path,
		"--skip-hash-check", "--data-dir", dir, "--name=m1", "--initial-cluster=m1="+d.Peer,
		"--initial-advertise-peer-urls", d.Peer).CombinedOutput()
	if err != nil {
		t.Fatalf("restore: %v\n%s", err, out)
	}
}

func TestOldLogDoesNotUndoARestore(t *testing.T) {
	separate := filepath.Join(tempDir(t), "wal")
	d, f := startMember(t, testkit.Sluice(t), "--wal-dir="+separate)
	f.putKeys(t, d, 10)
	backup := flushDatabase(t, d)
	_, err := testkit.Connect(t, d).Delete(t.Context(), numberedKey(0))
	must(t, err)
	must(t, d.Stop())
	oldDir, newDir := d.Dir, d.Dir+"-restored"
	restoreBackup(t, d, backup, newDir)
	restored, aside := filepath.Join(newDir, "member", "wal"), separate+"-aside"

	d.Dir = newDir
	wantLogRefusal(t, "two logs", f.start(t, d), "two logs", separate, restored)

	must(t, os.Rename(restored, aside))
	wantLogRefusal(t, "only the old log", f.start(t, d), "different histories", separate, newDir)

	must(t, os.Rename(aside, restored))
	must(t, os.RemoveAll(separate))
	wantLogRefusal(t, "the log is elsewhere", f.start(t, d), "there is one in "+restored)

	must(t, os.Rename(restored, separate))
	d.Dir = oldDir
	wantLogRefusal(t, "the restored log with the old database", f.start(t, d), "different histories")

	d.Dir = newDir
	must(t, os.Symlink(separate, restored))
	if got := f.start(t, d); got.verdict != intact {
		t.Errorf("the restored log under two names: %+v", got)
	}
}

func TestDatabaseOfAnotherClusterIsRefused(t *testing.T) {
	d, f := startMember(t, testkit.Sluice(t))
	f.putKeys(t, d, 2*fixturePuts)
	must(t, d.Stop())
	const file = "member/snap/db"
	must(t, os.WriteFile(filepath.Join(d.Dir, file), newFixture(t, stopped).read(t, file), 0o600))
	wantLogRefusal(t, "foreign database", f.start(t, d), "different histories", file, "member/wal")
}

func TestOlderCopyOfTheLogIsRefusedAndTheDatabaseCanBeSalvaged(t *testing.T) {
	d, f := startMember(t, testkit.Sluice(t))
	f.putKeys(t, d, 10)
	log, older := filepath.Join(d.Dir, "member", "wal"), d.Dir+"-wal"
	must(t, os.CopyFS(older, os.DirFS(log)))
	f.putKeys(t, d, 10)
	must(t, d.Stop())
	must(t, os.RemoveAll(log))
	must(t, os.Rename(older, log))
	wantLogRefusal(t, "older log", f.start(t, d), firstSegment, "the database has applied entry",
		"--skip-hash-check")

	d.Dir += "-salvaged"
	restoreBackup(t, d, f.read(t, "member/snap/db"), d.Dir)
	if got := f.start(t, d); got.verdict != intact {
		t.Errorf("salvaged: %+v", got)
	}
}
