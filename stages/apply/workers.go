package apply

import (
	"context"
	"errors"
	"fmt"
	"io"

	"sluice/stages/apply/backend"
	"sluice/stages/apply/mvcc"
)

// work is what the workers send to apply. Exactly one field is set.
type work struct {
	compacted *compacted
	swept     chan bool     // a step of the index sweep is due; the answer is whether it was the last; capacity 1
	reached   chan struct{} // closed once all earlier work is done
	flushed   *flush
	recalled  *recalled
}

// takeWork works on all that the workers have sent.
func (s *Stage) takeWork(ctx context.Context) error {
	tasks, err := s.work.Receiver().TryReceive(s.tasks[:0])
	if err != nil {
		return fmt.Errorf("receive work: %w", err) // only Run closes it, and only at its end
	}
	s.tasks = tasks
	defer clear(tasks)
	for _, t := range tasks {
		switch {
		case t.compacted != nil:
			err = s.compactionStep(ctx, t.compacted)
		case t.swept != nil:
			t.swept <- s.sweep()
		case t.reached != nil:
			close(t.reached)
		case t.flushed != nil:
			err = s.flushDone(ctx, t.flushed)
		case t.recalled != nil:
			t.recalled.answer <- s.adopt(t.recalled)
		default:
			panic("apply: empty work")
		}
		if err != nil {
			return err
		}
	}
	if s.cfg.Backend.SealWanted() {
		return s.seal(ctx)
	}
	return nil
}

// Snapshot returns an image of the database: everything applied before the call is in it. The backend asks apply
// for a seal at an entry boundary; see backend.SnapshotStream for the index that came of it. Any goroutine.
func (s *Stage) Snapshot(ctx context.Context) (*backend.SnapshotStream, error) {
	verify, err := s.snapshotVerifier()
	if err != nil {
		return nil, err
	}
	return s.checkedSnapshot(ctx, verify)
}

// SnapshotForPeer is Snapshot for another member, which decodes every record when it installs the image. So the records
// are only compared with their stored sum here. If that proves nothing, all checks of Snapshot run.
func (s *Stage) SnapshotForPeer(ctx context.Context) (*backend.SnapshotStream, error) {
	verify, err := s.snapshotVerifier()
	if err != nil {
		return nil, err
	}
	generation := s.Installed()
	return s.checkedSnapshot(ctx, func(ctx context.Context, r backend.Reader) error {
		view := s.View()
		strayed := view.KV.CompactionStrayed()
		view.Release()
		if strayed {
			return verify(ctx, r)
		}
		switch intact, err := mvcc.MatchesSum(ctx, r); {
		case err != nil:
			return err
		case !intact:
			return verify(ctx, r)
		}
		return s.verifyImageTables(r, generation)
	})
}

func (s *Stage) checkedSnapshot(
	ctx context.Context, verify func(context.Context, backend.Reader) error,
) (*backend.SnapshotStream, error) {
	stream, err := s.cfg.Backend.Snapshot(ctx)
	if err != nil {
		return nil, err
	}
	if err := verify(ctx, stream.Reader()); err != nil {
		_ = stream.Close() // it cannot fail
		return nil, err
	}
	return stream, nil
}

// Download is like Snapshot, but checks the image while it is read: see backend.Backend.Download. When it returns,
// the published tables are at least as new as the image. Any goroutine.
func (s *Stage) Download(ctx context.Context) (size int64, content io.ReadCloser, err error) {
	verify, err := s.snapshotVerifier()
	if err != nil {
		return 0, nil, err
	}
	size, content, err = s.cfg.Backend.Download(ctx, verify)
	if err != nil {
		return 0, nil, err
	}
	// The image may be that of a snapshot whose tables apply is still loading. It grants no seal until it has finished.
	if err := s.await(ctx, s.cfg.Backend.Demand()); err != nil {
		return 0, nil, errors.Join(err, content.Close())
	}
	return size, content, nil
}

// snapshotVerifier returns the checks for a snapshot that is taken after the call. It fails if a changed value is
// already known.
func (s *Stage) snapshotVerifier() (func(context.Context, backend.Reader) error, error) {
	if observer := s.cfg.Store.Changed; observer != nil {
		if known := observer.Known(); len(known) > 0 {
			return nil, known[0]
		}
	}
	generation, revision := s.Installed(), s.Revision()
	return func(ctx context.Context, r backend.Reader) error {
		return s.verifyImage(ctx, r, revision, generation)
	}, nil
}

// Hash returns the checksum of the whole database, everything applied before the call included. Any goroutine.
func (s *Stage) Hash(ctx context.Context) (uint32, error) { return s.cfg.Backend.Hash(ctx) }

// Defragment rewrites the database without its free pages. Reads and writes go on meanwhile. Any goroutine.
func (s *Stage) Defragment(ctx context.Context) error { return s.cfg.Backend.Defragment(ctx) }
