package life

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"

	"sluice/bench/process"
)

// backupSyncBytes bounds the backup's dirty pages, whose flush would stall the member on the same disk.
const backupSyncBytes = 32 << 20

func (t *trial) backupFile() string { return filepath.Join(t.cluster.Dir, "backup.db") }

func (t *trial) backup(ctx context.Context) error {
	err := t.measureMember(ctx, "backup", t.saveSnapshot)
	if err != nil || t.skips("restore") {
		return errors.Join(err, os.RemoveAll(t.backupFile()))
	}
	return nil
}

func (t *trial) saveSnapshot(ctx context.Context) (err error) {
	c, err := t.member.Connect()
	if err != nil {
		return err
	}
	defer func() { _ = c.Close() }() // the stream has ended
	file, err := os.Create(t.backupFile())
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, file.Close()) }()
	stream, err := c.SnapshotWithVersion(ctx)
	if err != nil {
		return err
	}
	defer func() { _ = stream.Snapshot.Close() }()
	for written := int64(backupSyncBytes); written == backupSyncBytes && err == nil; {
		if written, err = io.Copy(file, io.LimitReader(stream.Snapshot, backupSyncBytes)); err == nil {
			err = file.Sync()
		}
	}
	return err
}

// restore deletes the member's data, and measures its restore from the backup until it serves.
func (t *trial) restore(ctx context.Context) error {
	if err := process.Evict(t.backupFile()); err != nil {
		return fmt.Errorf("no backup to restore: %w", err)
	}
	t.member.Kill()
	if err := os.RemoveAll(t.member.Dir); err != nil {
		return err
	}
	t.current = t.restored
	err := t.measure(ctx, measurement{name: "restore", work: func(ctx context.Context, m *meter) error {
		if err := t.runRestore(ctx, m); err != nil {
			return errors.Join(err, os.RemoveAll(t.member.Dir))
		}
		return t.measuredStart(ctx, m)
	}})
	return errors.Join(err, os.Remove(t.backupFile()))
}

func (t *trial) runRestore(ctx context.Context, m *meter) error {
	tool, d := []string{t.Etcd.Etcdutl, "snapshot", "restore"}, t.member
	if t.isSluice() {
		tool = []string{t.server.Program, "restore", "--mark-compacted=false"} // keeps the revision of the hash
	}
	words := slices.Concat(t.current.Enter(), tool, []string{
		t.backupFile(), "--data-dir=" + d.Dir, "--name=" + d.Name,
		"--initial-cluster=" + d.Name + "=" + d.Peer, "--initial-advertise-peer-urls=" + d.Peer,
	})
	cmd := exec.CommandContext(ctx, words[0], words[1:]...)
	cmd.Stdout, cmd.Stderr = t.log, t.log
	if err := cmd.Start(); err != nil {
		return err
	}
	m.watch(cmd.Process.Pid)
	if err := cmd.Wait(); err != nil {
		return fmt.Errorf("%s: %w", filepath.Base(tool[0]), err)
	}
	return nil
}

// archive measures the first base, which the member uploads as soon as it serves.
func (t *trial) archive(ctx context.Context) error {
	dir, err := filepath.Abs(filepath.Join(t.cluster.Dir, "archive"))
	if err != nil {
		return err
	}
	if err := os.Mkdir(dir, 0o700); err != nil {
		return err
	}
	if err := t.startWith(ctx, "--archive-url="+dir); err != nil {
		return err
	}
	return t.measureMember(ctx, "archive", func(ctx context.Context) error {
		return t.awaitCount(ctx, "sluice_archive_bases_total", "sluice_archive_failures_total")
	})
}
