package archive

import (
	"cmp"
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"math/rand/v2"
	"path"
	"time"

	"go.uber.org/zap"

	"sluice/internal/pacer"
	"sluice/internal/sleep"
	"sluice/internal/text"
	"sluice/internal/version"
	"sluice/runtime/backup/archive/format"
	"sluice/runtime/backup/archive/store"
	"sluice/stages/apply/backend"
)

const (
	// partTimeout is how long the database stays pinned for a store that completes no part.
	partTimeout = 5 * time.Minute
	// attemptsMin is how often an object of a base is sent before the whole base is given up. A large base takes many
	// minutes to repeat, so each partsPerAttempt parts that are stored add an attempt, for up to half of partTimeout.
	attemptsMin, partsPerAttempt = 3, 100
)

// baseWriter cuts a database into parts and uploads them.
type baseWriter struct {
	ctx      context.Context
	stage    *Stage
	history  string
	base     format.Base
	manifest format.Manifest
	encoder  format.Encoder
	buffered int
	size     int // of the next part
	sizeMax  int // of any part of this base
	quick    int // parts since the last slow one
	slow     bool
	job      *pacer.Job  // nil unless the database is being copied to its own volume
	stalled  *time.Timer // releases the database, even during a call that cannot be cancelled
}

func (s *Stage) newBaseWriter(ctx context.Context, history string, partBytes int) *baseWriter {
	size := cmp.Or(partBytes, objectBytes)
	return &baseWriter{
		ctx: ctx, stage: s, history: history, encoder: format.Encoder{Recipients: s.cfg.Recipients},
		base:     format.Base{Upload: format.UploadID(s.cfg.Wall(time.Now()), rand.Uint32())},
		size:     size,
		sizeMax:  size,
		manifest: format.Manifest{Member: text.Hex(s.env.ID), LeaseTTLMin: s.cfg.LeaseTTLMin, Labelled: true},
	}
}

// uploadParts uploads a snapshot of the database. It calls pinned once the snapshot's position is known.
func (w *baseWriter) uploadParts(pinned func(root format.Position)) error {
	if err := errors.Join(w.stage.barrier(w.ctx), w.encoder.Begin()); err != nil {
		return err
	}
	// The first part is empty. It shows that the store accepts objects before the database is pinned and checked.
	if err := w.flush(); err != nil {
		return err
	}
	if w.stage.cfg.SharesVolume {
		w.job = w.stage.env.Pacer.Begin(pacer.Archive, nil)
		defer w.job.End()
	}
	err := w.copyDatabase(pinned)
	if err == nil && w.buffered > 0 {
		err = w.flush()
	}
	if err == nil {
		label := format.LabelName(w.base.Upload, w.manifest.Parts, w.stage.cfg.Keys)
		err = w.put(path.Join(w.history, format.PartDir, label))
	}
	if err != nil {
		w.discard()
	} else if !w.slow {
		w.size = min(2*w.size, objectBytes)
	}
	return err
}

func (w *baseWriter) copyDatabase(pinned func(format.Position)) error {
	db := w.stage.cfg.Database
	before := db.Revision()
	stream, err := db.Snapshot(w.ctx)
	if err != nil {
		return err
	}
	w.base.Point = format.Point{Revision: revisionOf(stream.Reader(), before), ApplyVersion: version.Apply}
	release := func() { _ = stream.Close() } // it cannot fail
	defer release()
	defer context.AfterFunc(w.ctx, release)()
	w.stalled = time.AfterFunc(partTimeout, release)
	defer w.stalled.Stop()
	stream.AllowEviction()
	w.base.Position = w.stage.basePosition(stream.Index, stream.Term)
	pinned(w.base.Root())
	w.manifest.Bytes, err = stream.WriteTo(w)
	return err
}

// uploadManifest completes the base. After a failure the manifest may exist, so the parts stay.
func (w *baseWriter) uploadManifest(at stamp) error {
	s := w.stage
	w.base.Time = at.time
	if err := w.encoder.BeginWith(doubtsOf([]mark{{index: w.base.Index, stamp: at}})); err != nil {
		return err
	}
	if err := json.NewEncoder(&w.encoder).Encode(w.manifest); err != nil {
		return err
	}
	if err := w.put(path.Join(w.history, format.BaseDir, w.base.Name())); err != nil {
		return err
	}
	s.cfg.Metrics.bases.Inc()
	s.env.Log.Info("archived a base snapshot",
		zap.Int64("revision", w.base.Revision), zap.Int64("bytes", w.manifest.Bytes))
	return nil
}

// revisionOf returns the revision of a database, which is known to be at least floor.
func revisionOf(r backend.Reader, floor int64) int64 {
	revision := floor
	raise := func(encoded, _ []byte) bool {
		if len(encoded) >= 8 {
			revision = max(revision, int64(binary.BigEndian.Uint64(encoded)))
		}
		return true
	}
	raise(r.Get(backend.Meta, []byte("scheduledCompactRev")), nil)
	r.Scan(backend.Key, binary.BigEndian.AppendUint64(nil, uint64(floor)), nil, raise)
	return revision
}

func (w *baseWriter) Write(p []byte) (written int, err error) {
	for written < len(p) && err == nil {
		var n int
		n, err = w.encoder.Write(p[written:min(len(p), written+w.size-w.buffered)])
		written, w.buffered = written+n, w.buffered+n
		if err == nil && w.buffered == w.size {
			err = w.flush()
			w.stalled.Reset(partTimeout)
		}
	}
	return written, err
}

// flush uploads the current part and begins the next object. A part that is slow or fails makes later ones smaller,
// until several in a row are quick.
func (w *baseWriter) flush() error {
	w.job.Permit(w.ctx.Done(), 0) // a part keeps its size, because each one is a file
	began := time.Now()
	err := w.job.Write(int64(w.buffered), func() error { return w.put(w.partName(w.manifest.Parts)) })
	if w.buffered > 0 && (err != nil && w.ctx.Err() == nil || time.Since(began) >= slowUpload) {
		w.size, w.slow, w.quick = max(w.buffered/2, objectBytesMin), true, 0
	} else if err == nil {
		w.quick++
		if w.quick%growAfter == 0 {
			w.size = min(2*w.size, w.sizeMax)
		}
	}
	if err != nil {
		return err
	}
	w.manifest.Parts, w.buffered = w.manifest.Parts+1, 0
	return w.encoder.Begin()
}

// put stores the encoder's object. It repeats the same bytes, because a request that has failed may still arrive.
func (w *baseWriter) put(name string) error {
	object, err := w.encoder.Finish(name)
	if err != nil {
		return err
	}
	for attempt, began := 1, time.Now(); ; attempt++ {
		err := w.stage.store(w.ctx, name, object)
		if err == nil || !w.worthRepeating(err, attempt, time.Since(began)) {
			return err
		}
		if !sleep.For(w.ctx, time.Duration(attempt)*tick) {
			return err
		}
	}
}

// worthRepeating reports whether an object is sent again after some failed attempts.
func (w *baseWriter) worthRepeating(err error, attempts int, took time.Duration) bool {
	switch {
	case w.manifest.Parts == 0 || errors.Is(err, store.ErrTooLarge):
		return false
	case attempts < attemptsMin:
		return true
	}
	return attempts < attemptsMin+w.manifest.Parts/partsPerAttempt && took < partTimeout/2 && !store.Permanent(err)
}

func (w *baseWriter) partName(n int) string {
	return path.Join(w.history, format.PartDir, format.PartName(w.base.Upload, n))
}

// discard deletes the parts of a failed upload as far as it can. Pruning removes the rest.
func (w *baseWriter) discard() {
	for n := range w.manifest.Parts {
		if w.stage.cfg.Store.Delete(w.ctx, w.partName(n)) != nil {
			return
		}
	}
}
