package wal

import "sluice/internal/reclaim"

// BufferCap returns how much memory the buffer keeps.
func (w *WAL) BufferCap() int { return cap(w.enc.buf) }

// PrepareNow has Prepare begin without waiting for the log to grow.
func (w *WAL) PrepareNow() { w.prep.grow(prepareAfter) }

// PrepareAll does what Prepare would do until it waits, without its pauses.
func (w *WAL) PrepareAll() error {
	w.PrepareNow()
	if z := w.prep.active; z != nil {
		z.want.Store(z.size)
	}
	for {
		if more, err := w.prepare(); err != nil || !more {
			return err
		}
	}
}

// Open opens the log in c.Dir for writing and returns what it says behind the snapshot at, whose ConfState
// does not matter. A torn end is repaired once, and Contents says so, for the caller to log. Errors are damage
// or a lock held by somebody else, and name the file; nothing was changed then, except for a repair.
//
// Rule: contract/disk-and-peer.md 2.7 and 2.8.
func Open(c Config, at Snapshot) (*WAL, Contents, error) {
	r, err := recoverAt(c.filled(), at)
	if err == nil {
		r, err = r.checked()
	}
	if err != nil {
		return nil, Contents{}, err
	}
	w, err := r.Resume()
	return w, r.Contents, err
}

// OpenNewest is Recover followed by Resume, for a caller that has no database to check the log against.
func OpenNewest(c Config, hint Snapshot) (*WAL, Contents, Snapshot, error) {
	r, err := Recover(c, hint)
	if err != nil {
		return nil, Contents{}, Snapshot{}, err
	}
	w, err := r.Resume()
	return w, r.Contents, r.Snapshot, err
}

// PurgeSlowly is like Purge, but frees each segment in steps, so that the log's syncs do not wait. Between two steps it
// calls pause with the most segments that are left to remove, and stops if that returns false.
func (w *WAL) PurgeSlowly(keep uint, pause func(left int) bool) error {
	return w.PurgeInSteps(keep, 0, func(left int) int64 {
		if !pause(left) {
			return 0
		}
		return reclaim.StepBytes
	})
}

// Segments returns how many segments are locked, the one being written included.
func (w *WAL) Segments() int { return len(w.segs) }
