package backend

import (
	"bytes"
	"errors"
	"fmt"
	"math"
	"math/bits"
	"os"
	"time"

	"go.uber.org/zap"

	"sluice/internal/pacer"
	"sluice/internal/periodic"
	"sluice/internal/progress"
)

const (
	// wasteBytesMin is the cost below which a stream is always kept.
	wasteBytesMin = 1 << 20
	// wasteBytesMax is the cost above which a stream is evicted whatever the quota, unless its copy would be larger.
	wasteBytesMax = 64 << 20
	// spillMarginBytes must remain above the volume's reserve beside a stream's copy.
	spillMarginBytes = 64 << 20
	// spillSyncBytes bounds the unsynced part of a copy at full speed.
	spillSyncBytes = 8 << 20
	// stallTimeout is how long a stream that cannot be copied may go unread while it is about to stop writes.
	stallTimeout  = 2 * time.Second
	evictInterval = 250 * time.Millisecond
)

var errStalled = errors.New("the snapshot was not being read and kept the database from reusing its space")

// AllowEviction lets the backend take the read transaction back once it becomes expensive. The stream then continues
// from a temporary file. If the volume has no room for one, a stream that is being read keeps its transaction, and a
// stalled one fails. It also fails once the backend has stopped.
func (s *SnapshotStream) AllowEviction() {
	s.watch.Do(func() { go (&evictor{SnapshotStream: s, lastRead: time.Now()}).run() })
}

// Outdated reports whether so much has been written since the snapshot that keeping it for later is not worthwhile.
func (s *SnapshotStream) Outdated() bool {
	return s.expensive.Load() || s.backend.committed.Load()-s.committed > s.Size/4+wasteBytesMin
}

// cost returns how much space the database has lost to read transactions since s was pinned, and how much is left
// below the quota.
func (s *SnapshotStream) cost() (waste, left int64) {
	occupied := s.file.occupied.Load()
	waste, left = min(occupied-s.occupied, s.file.pending.Load()), math.MaxInt64/4
	if quota := s.backend.Quota(); quota > 0 {
		left = quota - occupied
	}
	return waste, left
}

// usedBytes returns the disk space that a sparse copy of s needs.
func (s *SnapshotStream) usedBytes() int64 {
	pages := 0
	for _, b := range *s.used.Load() {
		pages += bits.OnesCount8(b)
	}
	return int64(len(s.head)) + int64(pages)*s.pageBytes()
}

// evictor watches the cost of one stream, from AllowEviction until the stream or the backend ends.
type evictor struct {
	*SnapshotStream
	copyBytes int64
	copy      *os.File // unlinked; nil until it is complete
	copyErr   error    // why the one attempt to copy failed
	readsSeen int64
	lastRead  time.Time // when readsSeen last changed
}

func (e *evictor) run() {
	e.copyBytes = e.usedBytes()
	err := e.watchCost()
	e.switchTo(nil, err)
	if e.copy != nil {
		e.backend.discard(e.copy)
	}
}

// watchCost returns the error that ends the stream.
func (e *evictor) watchCost() error {
	b := e.backend
	tick := periodic.NewTicker(evictInterval)
	defer tick.Stop()
	for {
		changed := b.change()
		if err := e.check(); err != nil {
			b.log.Warn("ended a database snapshot to free space", zap.Uint64("index", e.Index), zap.Error(err))
			return err
		}
		select {
		case <-changed:
		case <-tick.C:
		case <-e.done:
			return errStreamClosed
		case <-b.ended:
			return b.failure()
		}
	}
}

// check evicts the stream if that is due. An error ends the stream.
func (e *evictor) check() error {
	b := e.backend
	if e.copy != nil {
		return b.cfg.checkReserve(spillMarginBytes / 2)
	}
	if reads := e.reads.Load(); reads != e.readsSeen {
		e.readsSeen, e.lastRead = reads, time.Now()
	}
	waste, left := e.cost()
	draining := b.Draining()
	if !draining && waste < wasteBytesMin {
		return nil
	}
	// The copy starts when a quarter of the room is lost, below the quota or on the volume.
	if !draining && 3*waste < left && waste < max(e.copyBytes, wasteBytesMax) &&
		b.cfg.checkReserve(e.copyBytes+spillMarginBytes+3*waste) == nil {
		return nil
	}
	e.expensive.Store(true)
	if e.copyErr == nil && b.cfg.checkReserve(e.copyBytes+spillMarginBytes) == nil {
		if e.copy, e.copyErr = e.spillPages(); e.copyErr == nil {
			e.switchTo(e.copy, nil)
			b.log.Info("moved a database snapshot to a temporary file",
				zap.Uint64("index", e.Index), zap.Int64("bytes", e.copyBytes))
		}
		return nil
	}
	urgent := draining || waste > left || b.cfg.checkReserve(waste) != nil
	if urgent && time.Since(e.lastRead) >= stallTimeout {
		return errors.Join(errStalled, e.copyErr)
	}
	return nil
}

// spillPages copies the stream to a sparse file beside the database. The file has no name, so a crash leaves nothing.
func (e *evictor) spillPages() (*os.File, error) {
	name, err := tempFile(e.backend.cfg.Path)
	if err != nil {
		return nil, fmt.Errorf("copy the snapshot: %w", err)
	}
	f, err := os.OpenFile(name, os.O_RDWR, fileMode)
	if err = errors.Join(err, removeTemp(name)); err == nil {
		err = e.copyPages(f)
	}
	if err != nil {
		_ = f.Close() // the copy is discarded; a nil file is harmless
		return nil, fmt.Errorf("copy the snapshot: %w", err)
	}
	return f, nil
}

func (e *evictor) copyPages(f *os.File) error {
	b := e.backend
	chunk, zeros := make([]byte, streamChunkBytes), make([]byte, streamChunkBytes)
	job := b.cfg.Pacer.Begin(pacer.Snapshot, func() bool {
		waste, left := e.cost()
		return b.Draining() || 2*waste > left
	})
	defer job.End()
	portion, _ := job.Permit(e.done, spillSyncBytes)
	step := progress.Begin(b.log, "moving a snapshot to a temporary file", e.Size, progress.Bytes)
	defer step.End()
	var written, synced int64
	for offset := int64(0); offset < e.Size; offset += streamChunkBytes {
		step.Set(offset)
		p := chunk[:min(streamChunkBytes, e.Size-offset)]
		if err := errors.Join(b.failure(), e.readAt(p, offset)); err != nil {
			return err
		}
		if bytes.Equal(p, zeros[:len(p)]) {
			continue
		}
		if _, err := f.WriteAt(p, offset); err != nil {
			return err
		}
		written += int64(len(p))
		if written-synced < portion {
			continue
		}
		synced = written
		if err := b.cfg.checkReserve(max(e.copyBytes-written, 0) + spillMarginBytes/2); err != nil {
			return err
		}
		if !b.cfg.UnsafeNoFsync {
			if err := job.Write(portion, f.Sync); err != nil {
				return err
			}
		}
		portion, _ = job.Permit(e.done, spillSyncBytes)
	}
	return f.Truncate(e.Size)
}
