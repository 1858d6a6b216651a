package trial

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"

	"sluice/internal/sleep"
)

// canary is the value that gets damaged. The load does not read it.
const canary = "this value is intact"

// damage changes one letter of the canary in the database of a running member. Each member gets a different letter,
// so that damaged members never form a majority.
func damage(ctx context.Context, m *member) (err error) {
	file, err := os.OpenFile(filepath.Join(m.Dir, "member", "snap", "db"), os.O_RDWR, 0)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, file.Close()) }()
	// A commit may move the value, so repeat until no intact copy is left.
	damaged := false
	return retry(ctx, setupMax, func(context.Context) error {
		// A running member could reuse a page between the search and the write.
		if err := m.signal(syscall.SIGSTOP); err != nil {
			return err
		}
		changed, err := changeCanaries(file, m.Name[len(m.Name)-1:])
		if err := errors.Join(err, m.signal(syscall.SIGCONT)); err != nil || damaged && !changed {
			return err
		}
		damaged = damaged || changed
		return fmt.Errorf("could not damage the database of %s", m.Name)
	})
}

// changeCanaries overwrites the first letter of every canary in the file.
func changeCanaries(file *os.File, letter string) (changed bool, err error) {
	data, err := os.ReadFile(file.Name())
	if err != nil {
		return false, err
	}
	want, now := []byte(canary), make([]byte, len(canary))
	for at := bytes.LastIndex(data, want); at >= 0; at = bytes.LastIndex(data[:at], want) {
		changed = true
		// A stop signal takes effect a little later, so look again.
		if _, err = file.ReadAt(now, int64(at)); err == nil && bytes.Equal(now, want) {
			_, err = file.WriteAt([]byte(letter), int64(at))
		}
		if err != nil {
			return changed, err
		}
	}
	return changed, nil
}

func (t *trial) copyOf(m *member) string { return filepath.Join(t.dir, "copies", m.Name) }

// copyDirectory copies the data directory of a running member: the database, then the WAL segments, then the other
// files beside them. cp -r can take this order. Writes continue between the steps, as during a large copy.
func (t *trial) copyDirectory(ctx context.Context, m *member) error {
	for _, step := range []struct {
		dir      string
		segments bool
	}{{"snap", false}, {"wal", true}, {"wal", false}} {
		from, to := filepath.Join(m.Dir, "member", step.dir), filepath.Join(t.copyOf(m), "member", step.dir)
		if err := copyFiles(ctx, from, to, step.segments); err != nil {
			return err
		}
		sleep.For(ctx, period)
	}
	return nil
}

// copyFiles copies either the WAL segments of a directory or its other files.
func copyFiles(ctx context.Context, from, to string, segments bool) error {
	entries, err := os.ReadDir(from)
	if err := errors.Join(err, os.MkdirAll(to, 0o700)); err != nil {
		return err
	}
	for _, entry := range entries {
		if strings.HasSuffix(entry.Name(), ".wal") != segments {
			continue
		}
		path := filepath.Join(from, entry.Name())
		if err := cp(ctx, path, to); err != nil {
			if _, gone := os.Stat(path); gone == nil { // the member may delete a file meanwhile
				return err
			}
		}
	}
	return nil
}

// restoreCopy replaces the data directory of a stopped member with its copy.
func (t *trial) restoreCopy(m *member) error {
	if err := os.RemoveAll(m.Dir); err != nil {
		return err
	}
	// Another fault may have filled the volume, so the copy is used where it is.
	return os.Symlink(t.copyOf(m), m.Dir)
}

// cp keeps the unwritten part of a preallocated file sparse.
func cp(ctx context.Context, from, to string) error {
	if out, err := exec.CommandContext(ctx, "cp", from, to).CombinedOutput(); err != nil {
		return fmt.Errorf("copy %s: %w: %s", from, err, out)
	}
	return nil
}
