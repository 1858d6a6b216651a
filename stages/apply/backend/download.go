package backend

import (
	"context"
	"errors"
	"io"
	"time"

	"sluice/internal/progress"
)

const (
	// uncheckedInterval is the time between two chunks of a download that is still being checked.
	uncheckedInterval = time.Second
	// withheldBytes is the end of a download that always waits for the checks. It is all of a small database.
	withheldBytes = 1 << 20
)

// Download is like Snapshot for a single reader, but returns before the database has been checked. The pages are
// checked in the background, and then verify is called. ctx covers only the call itself. The caller closes content.
//
// The first chunk can be read at once, and one more each second, so that no idle timeout ends the download. The rest
// follows when the checks have passed. Otherwise, Read returns their error. Reading does not run ahead of the checks,
// because a file that lacks only its checksum or its last free pages would still open as a database.
func (b *Backend) Download(
	ctx context.Context, verify func(context.Context, Reader) error,
) (size int64, content io.ReadCloser, err error) {
	s, err := b.pinStream(ctx)
	if err != nil {
		return 0, nil, err
	}
	d := &downloader{stream: s, checked: make(chan struct{})}
	if s.Size > withheldBytes { // before the checks keep the disk busy
		d.first = make([]byte, streamChunkBytes)
		if err := s.readAt(d.first, 0); err != nil {
			return 0, nil, errors.Join(err, s.Close())
		}
	}
	d.step = progress.Begin(b.log, sendingSnapshot, s.Size, progress.Bytes)
	ctx, d.cancel = context.WithCancelCause(context.WithoutCancel(ctx))
	go d.check(ctx, s.base.retain(), verify)
	go func() {
		select {
		case <-b.ended: // closing the database waits for the transaction
			d.cancel(b.failure())
		case <-d.checked:
		}
	}()
	return s.Size, d, nil
}

// downloader reads a stream once. Close may be called during Read.
type downloader struct {
	stream *SnapshotStream
	step   *progress.Step
	first  []byte                  // the first chunk, unless it is withheld
	cancel context.CancelCauseFunc // ends the checks

	checked chan struct{} // closed once the checks have passed, or have ended the stream

	offset int64 // owned by Read
}

// check runs the checks and releases pinned.
func (d *downloader) check(ctx context.Context, pinned *base, verify func(context.Context, Reader) error) {
	defer close(d.checked)
	defer d.cancel(nil)
	defer pinned.release()
	s := d.stream
	err := s.checkPages(ctx, pinned)
	if err == nil {
		err = verify(ctx, &Snapshot{base: pinned, monitor: s.file.monitor})
	}
	if errors.Is(err, context.Canceled) {
		err = context.Cause(ctx)
	}
	if err != nil {
		s.switchTo(nil, err) // releases the transaction even if the reader has stalled
		return
	}
	s.AllowEviction()
}

func (d *downloader) Read(p []byte) (int, error) {
	s := d.stream
	if d.offset == s.Size {
		return 0, io.EOF
	}
	if d.offset < int64(len(d.first)) {
		n := copy(p, d.first[d.offset:])
		d.offset += int64(n)
		return n, nil
	}
	if d.offset%streamChunkBytes == 0 {
		d.awaitChunk()
	}
	p = p[:min(int64(len(p)), streamChunkBytes-d.offset%streamChunkBytes, s.Size-d.offset)]
	if err := s.readAt(p, d.offset); err != nil {
		return 0, err
	}
	s.reads.Add(1)
	d.offset += int64(len(p))
	d.step.Set(d.offset)
	return len(p), nil
}

// awaitChunk returns when the next chunk may be read, or the stream has ended.
func (d *downloader) awaitChunk() {
	var due <-chan time.Time
	if d.stream.Size-d.offset > withheldBytes {
		due = time.After(uncheckedInterval)
	}
	select {
	case <-due:
	case <-d.checked:
	case <-d.stream.done:
	}
}

// Close releases the pinned state. It does not wait for the checks.
func (d *downloader) Close() error {
	d.step.End()
	err := d.stream.Close()
	d.cancel(errStreamClosed)
	return err
}
