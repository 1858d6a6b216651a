package backend

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"sluice/internal/progress"
	"sluice/stages/apply/backend/internal/boltfile"
)

// streamChunkBytes is how much of a stream is read at once.
const streamChunkBytes = 32 << 10

// sendingSnapshot is the name of that step in the log, for a member, a backup, the archive or a client.
const sendingSnapshot = "sending a snapshot of the database"

var errStreamClosed = errors.New("the snapshot is closed")

// SnapshotStream is a whole database as of one commit. Once its pages are checked, the free ones read as zeros: later
// commits reuse them, and every reading of a stream must yield the same bytes. A download may read some before then.
type SnapshotStream struct {
	Index, Term uint64 // the consistent index in it, and its term
	Size        int64  // in bytes

	// Fixed at creation.
	backend   *Backend
	file      *file
	*layout   // a pointer, so that the type stays comparable
	start     time.Time
	occupied  int64 // of the file, when it was pinned
	committed int64 // by the backend, when it was pinned
	done      chan struct{}

	watch     sync.Once
	close     sync.Once
	expensive atomic.Bool  // the backend wants the read transaction back
	reads     atomic.Int64 // chunks that have been read

	mu    sync.Mutex // guards the source of the pages, of which exactly one field is set; never held during I/O
	base  *base
	spill *os.File // closed by the evictor
	err   error
}

// layout says what a stream's pages hold.
type layout struct {
	head []byte                           // the two meta pages
	used atomic.Pointer[boltfile.PageSet] // written by checkPages; until then, a download reads free pages as they are
}

// Snapshot has apply seal, waits until that is durable, and pins the state of that commit. Writes and reads go on.
//
// The seal is apply's: Snapshot demands one, Wanted and SealWanted tell apply, and the next Seal answers.
// The stream's Index is that of the commit that holds it, or of a later one.
func (b *Backend) Snapshot(ctx context.Context) (*SnapshotStream, error) {
	s, err := b.pinStream(ctx)
	if err != nil {
		return nil, err
	}
	if err := s.checkPages(ctx, s.base); err != nil {
		s.base.release()
		return nil, err
	}
	return s, nil
}

// pinStream returns a stream whose pages are still unchecked.
func (b *Backend) pinStream(ctx context.Context) (*SnapshotStream, error) {
	start := time.Now()
	if err := b.demand(ctx); err != nil {
		return nil, err
	}
	base, err := b.pin(ctx)
	if err != nil {
		return nil, err
	}
	t := base.wait()
	return &SnapshotStream{
		Index: t.index, Term: t.term, Size: t.tx.Size(),
		backend: b, file: t.file, start: start, done: make(chan struct{}), base: base,
		layout: &layout{head: t.metaPages()}, occupied: t.file.occupied.Load(), committed: b.committed.Load(),
	}, nil
}

// checkPages keeps damage from spreading to a backup or to another member, and records which pages are in use. The
// caller holds pinned, the stream's transaction. The walk can take minutes, so it ends with ctx.
func (s *SnapshotStream) checkPages(ctx context.Context, pinned *base) error {
	t := pinned.wait()
	t.readInOrder(ctx.Done()) // faster than key order if the pages are scattered
	step := progress.Begin(s.file.log, checkingPages, s.occupied, progress.Bytes)
	defer step.End()
	var stopped error // which is no damage
	err := s.file.monitor.check(func() error {
		used, err := t.tree.UsedPages(s.head, func(bytes int64) error {
			step.Add(bytes)
			stopped = ctx.Err()
			return stopped
		})
		if stopped != nil {
			return nil
		}
		if err != nil {
			return err
		}
		s.used.Store(&used)
		return verifyContent(t.tree)
	})
	return cmp.Or(err, stopped)
}

// metaPages returns the meta pages of a copy of t. bbolt generates them in memory, and writes each by itself.
func (t *txn) metaPages() []byte {
	var w metaWriter
	_, _ = t.tx.WriteTo(&w) // fails after the meta pages
	return bytes.Join(w, nil)
}

type metaWriter [][]byte

func (w *metaWriter) Write(page []byte) (int, error) {
	*w = append(*w, bytes.Clone(page))
	if len(*w) == 2 {
		return len(page), io.ErrShortWrite
	}
	return len(page), nil
}

// WriteTo writes Size bytes: a bbolt file. It calls AllowEviction. Several calls may run at once.
func (s *SnapshotStream) WriteTo(w io.Writer) (int64, error) {
	s.AllowEviction()
	step := progress.Begin(s.file.log, sendingSnapshot, s.Size, progress.Bytes)
	defer step.End()
	chunk := make([]byte, streamChunkBytes)
	for written := int64(0); written < s.Size; {
		p := chunk[:min(streamChunkBytes, s.Size-written)]
		err := s.readAt(p, written)
		if err == nil {
			s.reads.Add(1)
			var n int
			n, err = w.Write(p)
			written += int64(n)
			step.Add(int64(n))
		}
		if err != nil {
			return written, fmt.Errorf("snapshot of the database, %d of %d bytes: %w", written, s.Size, err)
		}
	}
	return s.Size, nil
}

// readAt fills p with the stream's bytes at offset. It holds the read transaction only for the duration of the call.
func (s *SnapshotStream) readAt(p []byte, offset int64) error {
	s.mu.Lock()
	base, spill, err := s.base, s.spill, s.err
	if base != nil {
		defer base.retain().release()
	}
	s.mu.Unlock()
	switch {
	case err != nil:
		return err
	case spill != nil:
		if _, err = spill.ReadAt(p, offset); errors.Is(err, os.ErrClosed) {
			return s.readAt(p, offset) // the stream has just ended: report why
		}
		return err
	}
	if _, err := s.file.handle.ReadAt(p, offset); err != nil {
		if info, statErr := s.file.handle.Stat(); statErr == nil && info.Size() < s.Size {
			return s.file.monitor.report(fmt.Errorf("file is truncated: %d bytes of %d", info.Size(), s.Size))
		}
		return err
	}
	page, end, used := s.pageBytes(), offset+int64(len(p)), s.used.Load()
	for id := offset / page; used != nil && id*page < end; id++ {
		if !used.Has(id) {
			clear(p[max(id*page, offset)-offset : min((id+1)*page, end)-offset])
		}
	}
	if offset < int64(len(s.head)) {
		copy(p, s.head[offset:])
	}
	return nil
}

func (s *SnapshotStream) pageBytes() int64 { return int64(len(s.head) / 2) }

// Reader sees what the stream holds, until Close, WriteTo or AllowEviction is called.
func (s *SnapshotStream) Reader() Reader {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.base == nil {
		panic("backend: read of a released snapshot")
	}
	return &Snapshot{base: s.base, monitor: s.file.monitor}
}

// switchTo replaces the source of the pages by spill or, if that is nil, ends the stream with err. It has no effect on
// a stream that has ended.
func (s *SnapshotStream) switchTo(spill *os.File, err error) {
	s.mu.Lock()
	base := s.base
	if s.err == nil {
		s.base, s.spill, s.err = nil, spill, err
	}
	s.mu.Unlock()
	if base != nil {
		base.release()
	}
}

// Close releases the pinned state. It does not wait for I/O. Closing twice is harmless.
func (s *SnapshotStream) Close() error {
	s.close.Do(func() {
		s.switchTo(nil, errStreamClosed)
		close(s.done)
		s.backend.cfg.Metrics.SnapshotSeconds.Observe(time.Since(s.start).Seconds())
	})
	return nil
}
