//go:build long

package operations

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"sluice/bench/process"
	"sluice/tests/testkit"
	"sluice/tests/testkit/need"
)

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
