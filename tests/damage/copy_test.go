//go:build integration || long

package damage

import (
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"sluice/tests/testkit"
	"sluice/tests/testkit/need"
)

func mustRun(t *testing.T, program string, args ...string) {
	t.Helper()
	if out, err := exec.CommandContext(t.Context(), program, args...).CombinedOutput(); err != nil {
		t.Fatalf("%s %q: %v\n%s", program, args, err, out)
	}
}

// kubeadm copies the directory of the running member before an upgrade, and copies it back for a rollback.
func TestCopyOfARunningMemberStarts(t *testing.T) {
	t.Parallel()
	d, f := startMember(t, testkit.Sluice(t))
	f.putKeys(t, d, 10)
	original, backup := d.Dir, d.Dir+"-backup"
	mustRun(t, "cp", "-R", original, backup)
	copied := &fixture{data: maps.Clone(f.data), revision: f.revision}
	f.putKeys(t, d, 40)
	mustRun(t, "cp", filepath.Join(original, logWatermark), filepath.Join(backup, logWatermark))
	d.Kill()
	mustRun(t, "cp", "-R", filepath.Join(backup, "member"), original)

	for _, d.Dir = range []string{backup, original} {
		if got := copied.start(t, d); got.verdict != intact {
			t.Errorf("%s: %s: %s", d.Dir, got.verdict, got.detail)
		}
	}
}

// If the new pod fails, kubeadm copies the old files over those that it has left, and starts the old program.
func TestCopyRollsBackAChangeOfProgram(t *testing.T) {
	t.Parallel()
	etcd, sluice := need.Oracle(t).Etcd, testkit.Sluice(t)
	for name, programs := range map[string][]string{"to etcd": {etcd, sluice}, "to sluice": {sluice, etcd}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			d, f := startMember(t, programs[0])
			f.putKeys(t, d, 10)
			original, backup := d.Dir, d.Dir+"-backup"
			mustRun(t, "cp", "-R", original, backup)
			copied := &fixture{data: maps.Clone(f.data), revision: f.revision}
			must(t, d.Stop())
			d.Program = programs[1]
			must(t, d.Start(t.Context()))
			f.putKeys(t, d, 40)
			must(t, d.Stop())
			mustRun(t, "cp", "-R", filepath.Join(backup, "member"), original)

			d.Program = programs[0]
			must(t, d.Start(t.Context()))
			if got, err := copied.compare(t.Context(), d); err != nil || got.verdict != intact {
				t.Fatalf("after the rollback: %+v, %v", got, err)
			}
			must(t, d.Stop())

			d.Program = programs[1]
			if d.Program == sluice { // etcd's copy has not replaced the watermark, which shows the lost entries
				wantLogRefusal(t, "second attempt", copied.start(t, d), "delete that file")
				must(t, os.Remove(filepath.Join(original, logWatermark)))
			}
			for _, d.Dir = range []string{original, backup} {
				if got := copied.start(t, d); got.verdict != intact {
					t.Errorf("%s: %s: %s", d.Dir, got.verdict, got.detail)
				}
			}
		})
	}
}

func TestCopyThatTookTheLogFirstCanBeRestored(t *testing.T) {
	t.Parallel()
	d, f := startMember(t, testkit.Sluice(t))
	f.putKeys(t, d, 10)
	backup := d.Dir + "-backup"
	mustRun(t, "cp", "-R", d.Dir, backup)
	f.putKeys(t, d, 10)
	must(t, d.Stop())
	must(t, os.WriteFile(filepath.Join(backup, databaseFile), f.read(t, databaseFile), 0o600))
	d.Dir = backup
	wantLogRefusal(t, "log first", f.start(t, d), "sluice restore member/snap/db --skip-hash-check")

	d.Dir += "-restored"
	mustRun(t, d.Program, "restore", filepath.Join(backup, databaseFile), "--skip-hash-check", "--data-dir", d.Dir,
		"--name=m1", "--initial-cluster=m1="+d.Peer, "--initial-advertise-peer-urls", d.Peer, "--bump-revision=1000")
	f.revision += 1000
	if got := f.start(t, d); got.verdict != intact {
		t.Errorf("restored: %s: %s", got.verdict, got.detail)
	}
}
