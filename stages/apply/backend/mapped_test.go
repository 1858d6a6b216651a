package backend

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"sluice/tests/testkit/need"
)

// mappedKiB is how much of the file at path is resident in this process.
func mappedKiB(t *testing.T, path string) (n int) {
	t.Helper()
	maps, err := os.ReadFile("/proc/self/smaps")
	if err != nil {
		need.SkipMissing(t, err)
	}
	ours := false
	for line := range strings.Lines(string(maps)) {
		if strings.Contains(line, "-") && strings.Contains(line, " /") || strings.Contains(line, " 00:00 ") {
			ours = strings.HasSuffix(strings.TrimSpace(line), path)
		}
		if rest, ok := strings.CutPrefix(line, "Rss:"); ours && ok {
			var kib int
			if _, err := fmt.Sscan(rest, &kib); err != nil {
				t.Fatal(err)
			}
			n += kib
		}
	}
	return n
}

// The kernel drops unmapped pages first, so a start that does not hold them reads the file once for each of its walks.
func TestStartMapsTheWholeFileAndReadPagesStayMapped(t *testing.T) {
	path := filepath.Join(t.TempDir(), "db")
	b := start(t, Config{Path: path})
	value := bytes.Repeat([]byte("v"), 1<<10)
	const records = 4096
	for i := range uint64(records) {
		b.Writer().Put(Key, binary.BigEndian.AppendUint64(nil, i), value)
	}
	b.commit(1)
	b.shutInOrder()

	b2, err := Open(Config{Path: path})
	if err != nil {
		t.Fatal(err)
	}
	if got := mappedKiB(t, path); got < records {
		t.Errorf("%d KiB are mapped before the index is loaded", got)
	}
	s := b2.Acquire()
	defer s.Release()
	readAll := func() (n int) {
		s.Scan(Key, nil, nil, func(_, v []byte) bool {
			if bytes.Equal(v, value) {
				n++
			}
			return true
		})
		return n
	}
	if n := readAll(); n != records {
		t.Fatalf("%d records, want %d", n, records)
	}
	r := startOpened(t, b2)
	r.Writer().Put(Key, binary.BigEndian.AppendUint64(nil, records), value)
	r.commit(2) // Run has begun
	info, err := os.Stat(path)
	if got := mappedKiB(t, path); err != nil || got < records || got > int(info.Size()>>10) {
		t.Errorf("%d KiB are mapped after the start, want the file once: %v", got, err)
	}
}
