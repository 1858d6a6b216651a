package snap

import (
	"bytes"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"testing/iotest"

	"sluice/stages/persist/wal"
)

// failingDisk fails one operation on paths with a part.
type failingDisk struct {
	wal.Disk
	op, part string
	err      error
}

func (d *failingDisk) fails(op, path string) error {
	if op == d.op && strings.Contains(path, d.part) {
		return d.err
	}
	return nil
}

func (d *failingDisk) Open(name string, flag int, perm os.FileMode) (wal.File, error) {
	if err := d.fails("open", name); err != nil {
		return nil, err
	}
	f, err := d.Disk.Open(name, flag, perm)
	return failingFile{f, d, name}, err
}

func (d *failingDisk) Rename(from, to string) error {
	if err := d.fails("rename", from); err != nil {
		return err
	}
	return d.Disk.Rename(from, to)
}

func (d *failingDisk) SyncDir(dir string) error {
	if err := d.fails("syncdir", dir); err != nil {
		return err
	}
	return d.Disk.SyncDir(dir)
}

type failingFile struct {
	wal.File
	disk *failingDisk
	path string
}

func (f failingFile) WriteAt(p []byte, off int64) (int, error) {
	if err := f.disk.fails("write", f.path); err != nil {
		return 0, err
	}
	return f.File.WriteAt(p, off)
}

func (f failingFile) Sync() error {
	if err := f.disk.fails("sync", f.path); err != nil {
		return err
	}
	return f.File.Sync()
}

func databases(t *testing.T, dir string) (names []string) {
	t.Helper()
	list, err := os.ReadDir(dir)
	if err != nil {
		t.Fatal(err)
	}
	for _, e := range list {
		names = append(names, e.Name())
	}
	return names
}

// A received database is whole and durable under its name, or not there at all.
func TestSaveDB(t *testing.T) {
	content := bytes.Repeat([]byte("database"), 300_000)
	dir := t.TempDir()
	d := Open(Config{Path: dir})
	if n, err := d.SaveDB(7, iotest.HalfReader(bytes.NewReader(content))); err != nil || n != int64(len(content)) {
		t.Fatal(n, err)
	}
	rest := strings.NewReader("another one, for the same index")
	if n, err := d.SaveDB(7, rest); err != nil || n != 31 || rest.Len() != 0 {
		t.Errorf("a second one: %d bytes, %v, %d left", n, err, rest.Len())
	}
	got, err := os.ReadFile(d.DBPath(7))
	if err != nil || !bytes.Equal(got, content) {
		t.Errorf("%d bytes, %v", len(got), err)
	}
	if info, err := os.Stat(d.DBPath(7)); err != nil || info.Mode().Perm() != 0o600 {
		t.Errorf("%v, %v", info.Mode(), err)
	}
	if names := databases(t, dir); len(names) != 1 {
		t.Errorf("left behind: %v", names)
	}
	if n, err := d.SaveDB(8, strings.NewReader("")); err != nil || n != 0 {
		t.Errorf("an empty one: %d, %v", n, err)
	}
}

func TestSaveDBFails(t *testing.T) {
	for name, c := range map[string]struct {
		op, part string
		err      error
		r        io.Reader
		there    bool
	}{
		"full disk":        {op: "write", part: "/tmp0", err: syscall.ENOSPC},
		"sync":             {op: "sync", part: "/tmp0", err: syscall.EIO},
		"create":           {op: "open", part: "/tmp0", err: syscall.EACCES},
		"rename":           {op: "rename", part: "/tmp0", err: syscall.EIO},
		"name not durable": {op: "syncdir", err: syscall.EIO, there: true},
		"cut off": {err: io.ErrUnexpectedEOF, r: io.MultiReader(
			strings.NewReader("half a database"), iotest.ErrReader(io.ErrUnexpectedEOF))},
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			d := Open(Config{Path: dir, Disk: &failingDisk{op: c.op, part: c.part, err: c.err}})
			r := c.r
			if r == nil {
				r = strings.NewReader("a whole database")
			}
			if _, err := d.SaveDB(9, r); !errors.Is(err, c.err) || !strings.Contains(err.Error(), "snapshot 9") {
				t.Errorf("got %v, want %v", err, c.err)
			}
			names := databases(t, dir)
			if c.there && (len(names) != 1 || names[0] != filepath.Base(d.DBPath(9))) || !c.there && len(names) != 0 {
				t.Errorf("left behind: %v", names)
			}
		})
	}
}

// The newest name is that of a snapshot file, whatever else lies beside it.
func TestNewestName(t *testing.T) {
	dir := t.TempDir()
	d := Open(Config{Path: dir})
	if at := d.NewestName(); at.Index != 0 || at.Term != 0 {
		t.Errorf("an empty directory: %d.%d", at.Term, at.Index)
	}
	for _, name := range []string{
		Name(2, 9), Name(3, 7), Name(4, 8) + ".broken", filepath.Base(d.DBPath(99)), "tmp" + Name(9, 9), "x.snap",
	} {
		if err := os.WriteFile(filepath.Join(dir, name), nil, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if at := d.NewestName(); at.Term != 3 || at.Index != 7 {
		t.Errorf("the newest is %d.%d, want 3.7", at.Term, at.Index)
	}
}

// A copy that does not pass is refused and leaves nothing behind; the next one may be taken.
func TestSaveDBChecks(t *testing.T) {
	dir := t.TempDir()
	refused := errors.New("as of another entry")
	d := Open(Config{Path: dir, Check: func(path string, index uint64) error {
		b, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		if string(b) != "right" || index != 7 {
			return refused
		}
		return nil
	}})
	if _, err := d.SaveDB(7, strings.NewReader("wrong")); !errors.Is(err, refused) {
		t.Errorf("%v, want %v", err, refused)
	}
	if names, err := os.ReadDir(dir); err != nil || len(names) > 0 {
		t.Errorf("%v is left, %v", names, err)
	}
	if n, err := d.SaveDB(7, strings.NewReader("right")); n != 5 || err != nil {
		t.Errorf("%d bytes, %v", n, err)
	}
	if _, err := os.Stat(d.DBPath(7)); err != nil {
		t.Error(err)
	}
}

func TestRepeatedSaveDBSucceedsOnlyOnceTheNameIsDurable(t *testing.T) {
	d := Open(Config{Path: t.TempDir(), Disk: &failingDisk{op: "syncdir", err: syscall.EIO}})
	for attempt := range 2 {
		if _, err := d.SaveDB(9, strings.NewReader("a whole database")); !errors.Is(err, syscall.EIO) {
			t.Errorf("attempt %d: got %v, want %v", attempt, err, syscall.EIO)
		}
	}
}
