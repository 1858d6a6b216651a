package backup

import (
	"bytes"
	"io"
	"os"
	"testing"

	"golang.org/x/sys/unix"
)

// After splice or sendfile, a pipe or socket still refers to the file's pages, although the file is closed.
func TestPruningDoesNotChangeACopyInFlight(t *testing.T) {
	w := start(t, t.TempDir())
	stepWhenDue(t, w)
	path := w.dir.join(names(t, w)[0])
	content := bytes.Repeat([]byte{1}, 3<<20+100)
	check(t, os.WriteFile(path, content, 0o600))
	file, err := os.Open(path)
	check(t, err)
	out, in, err := os.Pipe()
	check(t, err)
	offset := int64(1 << 20)
	n, err := unix.Splice(int(file.Fd()), &offset, int(in.Fd()), nil, 4096, 0)
	check(t, err)
	check(t, file.Close())
	check(t, in.Close())

	stepWhenDue(t, w)
	if _, err := os.Stat(path); err == nil {
		t.Fatal("the backup was not pruned")
	}
	copied, err := io.ReadAll(out)
	check(t, err)
	check(t, out.Close())
	if n == 0 || !bytes.Equal(copied, content[:n]) {
		t.Errorf("%d of the %d bytes in flight have changed", bytes.Count(copied, []byte{0}), n)
	}
}
