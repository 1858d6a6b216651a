package backup

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"os"
	"sync"
	"syscall"
	"time"

	"sluice/internal/pacer"
	"sluice/runtime/dbcheck"
)

// syncBytes bounds the unsynced part of a backup at full speed.
const syncBytes = 8 << 20

var (
	errFenced = errors.New("the member was fenced during the backup")
	errRemap  = errors.New("aborted so that the database's memory mapping can grow")
)

// noRoomError is a refusal by Config.CheckRoom.
type noRoomError struct{ error }

func (e noRoomError) Unwrap() error { return e.error }

// lacksSpace reports whether deleting files can cure the failure of a backup.
func lacksSpace(failure error) bool {
	_, refused := errors.AsType[noRoomError](failure)
	return refused || errors.Is(failure, syscall.ENOSPC) || errors.Is(failure, syscall.EDQUOT)
}

// take adds one backup to the directory and returns it with its size.
func (w *Worker) take(ctx context.Context) (saved file, size int64, err error) {
	if err := w.prepare(); err != nil {
		return file{}, 0, err
	}
	barrier, cancel := context.WithTimeout(ctx, w.env.RequestTimeout)
	defer cancel()
	if err := w.cfg.Barrier(barrier); err != nil {
		return file{}, 0, fmt.Errorf("confirm with a quorum that this member is up to date: %w", err)
	}
	err = w.dir.publish(func(temp *os.File) (string, error) {
		taken, err := w.copyDatabase(ctx, temp)
		if err != nil {
			return "", err
		}
		facts, err := dbcheck.Check(ctx, temp.Name(), dbcheck.Options{Trailer: dbcheck.RequireTrailer, Log: w.env.Log})
		if err != nil {
			return "", err
		}
		if w.health().fenced {
			return "", errFenced
		}
		saved, size = newFile(taken, w.env.ID, facts.Revision), facts.Bytes+sha256.Size
		if err := w.dir.claim(saved); err != nil { // a full data volume is no reason to go without a backup
			w.fail("cannot record the backup; after a restart, it will not be pruned", err)
		}
		return saved.name(), nil
	})
	if errors.Is(err, errUnsynced) { // the backup exists, so retries would pile up or displace the older ones
		w.fail("the new backup may not survive a crash", err)
		err = nil
	}
	return saved, size, err
}

// prepare makes the directory ready for a backup. It may have been missing or unreadable at the start.
func (w *Worker) prepare() error {
	if err := w.dir.create(); err != nil {
		return err
	}
	if !w.resumed {
		return w.resume()
	}
	return w.dir.removeTemporary()
}

// copyDatabase writes a snapshot and its checksum to dst. The snapshot has no change made after the returned time.
func (w *Worker) copyDatabase(ctx context.Context, dst *os.File) (time.Time, error) {
	var watchdog sync.WaitGroup
	defer watchdog.Wait()
	ctx, abort := context.WithCancelCause(ctx)
	defer abort(nil)
	watchdog.Go(func() { abort(w.watch(ctx)) })

	size, database, err := w.cfg.Snapshot(ctx)
	if err != nil {
		return time.Time{}, cmp.Or(context.Cause(ctx), err)
	}
	taken := time.Now()
	// Closing on another goroutine releases the database even while a write to dst hangs.
	watchdog.Go(func() {
		<-ctx.Done()
		_ = database.Close() // it was only read
	})
	if err := w.write(ctx, dst, database, size); err != nil {
		return time.Time{}, cmp.Or(context.Cause(ctx), err)
	}
	return taken, nil
}

// watch returns once the copy must end.
func (w *Worker) watch(ctx context.Context) error {
	ticker := time.NewTicker(pollInterval)
	defer ticker.Stop()
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-ticker.C:
		}
		switch {
		case w.cfg.Draining():
			return errRemap
		case w.health().fenced:
			return errFenced
		}
	}
}

func (w *Worker) write(ctx context.Context, dst *os.File, database io.Reader, size int64) error {
	hash := sha256.New()
	var job *pacer.Job
	if w.cfg.SharesVolume != nil && w.cfg.SharesVolume() {
		job = w.env.Pacer.Begin(pacer.Backup, nil)
		defer job.End()
	}
	for left := size; left > 0; {
		portion, _ := job.Permit(ctx.Done(), syncBytes)
		portion = min(portion, left)
		if err := w.cfg.CheckRoom(left); err != nil {
			return noRoomError{err}
		}
		if _, err := io.CopyN(io.MultiWriter(dst, hash), database, portion); err != nil {
			return fmt.Errorf("copy the database: %w", err)
		}
		left -= portion
		if left == 0 {
			if _, err := dst.Write(hash.Sum(nil)); err != nil {
				return err
			}
		}
		if err := job.Write(portion, dst.Sync); err != nil {
			return err
		}
	}
	return nil
}
