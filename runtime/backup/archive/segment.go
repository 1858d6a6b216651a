package archive

import (
	"context"
	"errors"
	"fmt"
	"path"
	"sync"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"sluice/internal/version"
	"sluice/runtime/backup/archive/format"
	"sluice/runtime/backup/archive/store"
	"sluice/stages/wire"
)

const (
	readBytes = 256 << 10
	// segmentBytesMax bounds a segment whose first group is very long, as after a restart with a backlog.
	segmentBytesMax = 8 * objectBytes
	// readerIdleMax is how long the reader keeps a WAL segment open after a read. An open segment stays readable if it
	// is purged between two uploads, but its disk space is not freed.
	readerIdleMax = 30 * time.Second
)

// segmentWriter is the state that consecutive segments share.
type segmentWriter struct {
	mu      sync.Mutex // close may be called during an upload
	reader  LogReader
	idle    *time.Timer // closes the reader; nil before the first read
	encoder format.Encoder
	record  []byte
	request wire.Request // for decoding
	end     uint64       // of the last segment
}

func (w *segmentWriter) close() {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.idle != nil {
		w.idle.Stop()
	}
	w.reader.Close()
}

// closeWhenIdle restarts the timer that closes the reader. The caller holds w.mu.
func (w *segmentWriter) closeWhenIdle() {
	if w.idle == nil {
		w.idle = time.AfterFunc(readerIdleMax, w.close)
	}
	w.idle.Reset(readerIdleMax)
}

// uploadSegment uploads the entries after from, up to the last mark. It returns the segment and its content's size.
func (s *Stage) uploadSegment(
	ctx context.Context, w *segmentWriter, history string, from format.Position, marks []mark,
) (_ format.Segment, bytes int64, err error) {
	end := marks[len(marks)-1]
	segment := format.Segment{
		From: from, Point: format.Point{Revision: end.revision, Time: end.stamp.time, ApplyVersion: version.Apply},
	}
	if err := s.cfg.AwaitStored(ctx, end.index); err != nil {
		return segment, 0, err
	}
	if segment.Position, bytes, err = w.encode(ctx, from, marks); err == nil {
		err = s.put(ctx, &w.encoder, path.Join(history, format.LogDir, segment.Name()))
	}
	if errors.Is(err, store.ErrTooLarge) && len(marks) == 1 {
		err = fmt.Errorf("%w: the entries after %d cannot be split further: %w", errGap, from.Index, err)
	}
	if err != nil {
		w.close() // an open file would keep a purged WAL segment on the disk
	}
	return segment, bytes, err
}

func doubtsOf(marks []mark) (doubts []format.Doubt) {
	for _, m := range marks {
		if d, ok := m.stamp.doubt(m.index); ok {
			doubts = append(doubts, d)
		}
	}
	return doubts
}

func (w *segmentWriter) encode(
	ctx context.Context, from format.Position, marks []mark,
) (_ format.Position, bytes int64, err error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if err := ctx.Err(); err != nil { // the reader may be closed
		return from, 0, err
	}
	defer w.closeWhenIdle()
	end := marks[len(marks)-1]
	if w.end != from.Index { // the reader keeps a file open wherever it has stopped
		w.reader.Close()
	}
	w.end = end.index
	terms, known := termsAfter(from, end.terms)
	if !known {
		return from, 0, fmt.Errorf("%w: it begins after entry %d", errGap, from.Index)
	}
	if err := w.encoder.BeginWith(doubtsOf(marks)); err != nil {
		return from, 0, err
	}
	var last *raftpb.Entry
	var largest int64 // one entry may have any size
	for next := from.Index + 1; next <= end.index; next = last.GetIndex() + 1 {
		if bytes-largest > segmentBytesMax {
			return from, 0, fmt.Errorf("%w: the revisions after entry %d are unknown", errGap, from.Index)
		}
		entries, err := w.reader.Read(next, end.index, terms, readBytes)
		if err != nil {
			return from, 0, fmt.Errorf("%w: %w", errGap, err)
		}
		w.record = w.record[:0]
		for _, last = range entries {
			last = format.Redact(last, &w.request)
			w.record = format.AppendEntry(w.record, last)
			if last.GetIndex() == marks[0].index {
				w.record, marks = format.AppendGroupEnd(w.record, marks[0].revision, marks[0].stamp.time), marks[1:]
			}
		}
		if _, err := w.encoder.Write(w.record); err != nil {
			return from, 0, err
		}
		bytes, largest = bytes+int64(len(w.record)), max(largest, int64(len(w.record)))
	}
	return format.PositionOf(last), bytes, nil
}

// termsAfter returns the terms of the entries after from. Between two entries of one term, all have that term.
func termsAfter(from format.Position, terms []wire.TermRun) (_ []wire.TermRun, known bool) {
	if terms[0].Index <= from.Index+1 {
		return terms, true
	}
	return append([]wire.TermRun{{Index: from.Index, Term: from.Term}}, terms...), terms[0].Term == from.Term
}
