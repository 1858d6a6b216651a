package audit

import (
	"bytes"
	"encoding/binary"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"
)

// copyTimeMax is the longest time that is expected between the end of logrotate's copy and its truncation.
const copyTimeMax = time.Minute

var errTruncated = errors.New("the file was truncated, and no copy beside it has its last lines")

// recentWrites counts the lines that logrotate's copytruncate loses: those written between its copy and its truncation.
// It keeps the writes of the last copyTimeMax, whose number batchPause bounds.
type recentWrites struct {
	since  time.Time // a copy that is older belongs to an earlier rotation
	writes []write
}

type write struct {
	at    time.Time
	end   int64 // offset in the file
	lines uint64
}

func (r *recentWrites) add(lines []byte, end int64) {
	r.writes = append(r.writes, write{time.Now(), end, uint64(bytes.Count(lines, []byte("\n")))})
}

// expire forgets old writes, and reports whether any remain.
func (r *recentWrites) expire() bool {
	r.writes = slices.DeleteFunc(r.writes, func(w write) bool { return time.Since(w.at) > copyTimeMax })
	return len(r.writes) > 0
}

// lostAt takes the file's present size. If it has shrunk, it returns the number of recent lines that no copy reaches.
func (r *recentWrites) lostAt(size int64, path string) (lines uint64) {
	if len(r.writes) == 0 || size >= r.writes[len(r.writes)-1].end {
		return 0
	}
	kept := max(size, copiedBytes(path, r.since, r.writes[len(r.writes)-1].end))
	for _, w := range r.writes {
		if w.end > kept {
			lines += w.lines
		}
	}
	*r = recentWrites{since: time.Now()}
	return lines
}

// copiedBytes returns the length of the newest file whose name extends path, or 0 if none can be its copy.
func copiedBytes(path string, since time.Time, sizeMax int64) (copied int64) {
	dir, name := filepath.Dir(path), filepath.Base(path)
	entries, _ := os.ReadDir(dir) // without a copy, the lines count as lost
	for _, entry := range entries {
		if !strings.HasPrefix(entry.Name(), name) {
			continue
		}
		// The plain copy is removed only once the compressed one is complete.
		plain := filepath.Join(dir, strings.TrimSuffix(entry.Name(), ".gz"))
		info, err := os.Stat(plain)
		compressed := err != nil
		if compressed {
			info, err = os.Stat(plain + ".gz")
		}
		if err != nil || info.Name() == name || !info.Mode().IsRegular() || !info.ModTime().After(since) {
			continue
		}
		size := info.Size()
		if compressed {
			size = gzipContentBytes(plain+".gz", size)
		}
		if size <= sizeMax {
			copied, since = size, info.ModTime()
		}
	}
	return copied
}

// gzipContentBytes reads the length in a gzip file's trailer (RFC 1952), or returns 0.
func gzipContentBytes(path string, size int64) int64 {
	f, err := os.Open(path)
	if err != nil {
		return 0
	}
	defer func() { _ = f.Close() }()
	var length [4]byte
	if _, err := f.ReadAt(length[:], size-int64(len(length))); err != nil {
		return 0
	}
	return int64(binary.LittleEndian.Uint32(length[:]))
}
