package wal

import (
	"errors"
	"hash/crc32"
	"io/fs"
	"os"
	"path/filepath"

	"go.uber.org/zap"

	"sluice/internal/datadir"
)

// watermarkName ends in .tmp, so that etcd ignores the file without a warning.
const watermarkName = datadir.Watermark

// watermark is a file that holds a position up to which the log is durable. It reveals damage that leaves no mark to
// find: a zeroed or truncated tail, or a missing last segment.
//
// Updates are not synced. The log only grows, so an old value is still true, also after etcd has appended to the log.
// For the same reason a failed update is only a warning. A copy of the file proves nothing; see origin.go.
type watermark struct {
	file File // nil when disabled
	at   position
	buf  [pairBytes]byte
}

// readWatermark returns the watermark of the log with the given metadata, if it has a valid one, and whether that
// file is a copy.
func readWatermark(c Config, metadata []byte) (at position, found, copied bool) {
	path := filepath.Join(c.Dir, watermarkName)
	f, err := c.Disk.Open(path, os.O_RDONLY, fileMode)
	if errors.Is(err, fs.ErrNotExist) {
		return position{}, false, false
	}
	if err == nil {
		defer func() { _ = f.Close() }()
		b := make([]byte, pairBytes)
		_, err = f.ReadAt(b, 0)
		if seq, offset, ok := parsePair(b, crc32.Checksum(metadata, castagnoli)); ok {
			return position{seq, int64(offset)}, true, isCopy(f)
		}
	}
	c.Log.Warn("ignored an invalid WAL watermark", zap.String("path", path), zap.Error(err))
	return position{}, false, false
}

// openWatermark starts tracking at the end of the log, which must be durable. The caller syncs the directory.
func (w *WAL) openWatermark(dir string) {
	w.durable, w.durableState = w.end(), w.state
	if !w.trackSyncs {
		return
	}
	f, err := w.disk.Open(filepath.Join(dir, watermarkName), os.O_RDWR|os.O_CREATE, fileMode)
	if err == nil {
		w.watermark.file = f
		if err = w.writeWatermark(); err == nil {
			err = f.Sync()
		}
		if err == nil {
			err = recordOrigin(f)
		}
	}
	if err != nil {
		w.disableWatermark(err)
	}
}

// removeWatermark durably removes the watermark, even if syncs are off. Its presence tells the next start that the
// database cannot be ahead of the log, which is not true for a writer that does not sync.
func (w *WAL) removeWatermark() error {
	if err := w.disk.Remove(filepath.Join(w.dir, watermarkName)); err != nil {
		return err
	}
	return w.disk.SyncDir(w.dir)
}

// advanceWatermark records the last completed sync.
func (w *WAL) advanceWatermark() {
	if w.watermark.file == nil || w.watermark.at == w.durable {
		return
	}
	if err := w.writeWatermark(); err != nil {
		w.disableWatermark(err)
	}
}

func (w *WAL) writeWatermark() error {
	m := &w.watermark
	m.at = w.durable
	putPair(m.buf[:], m.at.seq, uint64(m.at.offset), crc32.Checksum(w.metadata, castagnoli))
	_, err := m.file.WriteAt(m.buf[:], 0)
	return err
}

func (w *WAL) disableWatermark(cause error) {
	w.log.Warn("cannot update the WAL watermark; the next start may not detect a truncated log", zap.Error(cause))
	w.watermark.close()
}

func (m *watermark) close() {
	if m.file != nil {
		_ = m.file.Close() // a lost update leaves an older value
		m.file = nil
	}
}

// noteSync records a completed sync. The watermark normally follows with the next write. A new term or vote is
// recorded at once, because the database holds no evidence of it.
func (w *WAL) noteSync() {
	voted := w.state.Term != w.durableState.Term || w.state.Vote != w.durableState.Vote
	w.durable, w.durableState = w.end(), w.state
	if voted {
		w.advanceWatermark()
	}
}
