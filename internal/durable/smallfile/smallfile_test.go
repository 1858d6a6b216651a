package smallfile

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"testing"
)

func fileOfSize(t *testing.T, size int64) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "file")
	err := errors.Join(os.WriteFile(path, nil, 0o600), os.Truncate(path, size))
	if err != nil {
		t.Fatal(err)
	}
	return path
}

func TestFileIsReadUpToItsLimit(t *testing.T) {
	for limit, size := range map[Limit]int64{Settings: 1 << 20, Data: 64 << 20} {
		content, err := limit.Read(fileOfSize(t, size))
		if err != nil || int64(len(content)) != size {
			t.Errorf("read %d of %d bytes: %v", len(content), size, err)
		}
		for _, path := range []string{fileOfSize(t, size+1), "/dev/zero"} {
			want := fmt.Sprintf("read %s: file is larger than the limit of %d MiB", path, size>>20)
			_, err := limit.Read(path)
			if fmt.Sprint(err) != want || fmt.Sprint(limit.Check(path)) != want {
				t.Errorf("Read gives %v and Check %v, want %s", err, limit.Check(path), want)
			}
		}
	}
}

func TestPipeIsReadAndCheckDoesNotConsumeIt(t *testing.T) {
	r, w, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = r.Close() }()
	_, err = w.WriteString("secret")
	path := fmt.Sprintf("/dev/fd/%d", r.Fd())
	err = errors.Join(err, w.Close(), Settings.Check(path))
	content, errRead := Settings.Read(path)
	if string(content) != "secret" || err != nil || errRead != nil {
		t.Errorf("got %q, %v and %v", content, err, errRead)
	}
}

func TestMissingFileKeepsItsError(t *testing.T) {
	path := filepath.Join(t.TempDir(), "missing")
	_, err := Data.Read(path)
	if !errors.Is(err, fs.ErrNotExist) || Data.Check(path) != nil {
		t.Errorf("Read gives %v and Check %v", err, Data.Check(path))
	}
}
