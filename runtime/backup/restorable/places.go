// Package restorable lists a cluster's saved states, and says what a restore or a forced start would make of them.
// Package saved decides which one is the newest.
package restorable

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"time"

	"sluice/runtime/backup"
	"sluice/runtime/backup/archive/replay"
	"sluice/runtime/backup/archive/saved"
	"sluice/runtime/backup/archive/store"
)

// GlanceMax is how long a start waits for a listing that it needs only for a notice.
const GlanceMax = 2 * time.Second

// Places is where a member saves its data. Either may be empty.
type Places struct {
	Archive   store.Location
	BackupDir string
}

// Any reports whether the member saves its data at all.
func (p Places) Any() bool { return p.Archive.URL != "" || p.BackupDir != "" }

// Timelines returns the end of each timeline in the archive.
func (p Places) Timelines(ctx context.Context) ([]saved.State, error) {
	if p.Archive.URL == "" {
		return nil, nil
	}
	archive := replay.Monitor{Location: p.Archive}
	return within(ctx, "the archive", func() ([]saved.State, error) { return archive.States(ctx) })
}

// Backups returns the backup with the highest revision, and the most recent one if that is another.
func (p Places) Backups() ([]saved.State, error) {
	var all []saved.State
	err := backup.Each(p.BackupDir, time.Now(), func(name string, taken time.Time, revision int64) {
		all = append(all, saved.State{Path: filepath.Join(p.BackupDir, name), Revision: revision, Time: taken})
	})
	if err != nil || len(all) == 0 {
		return nil, err
	}
	highest, _ := saved.Latest(all) // the two that are returned show any doubt
	return slices.Compact([]saved.State{highest, all[len(all)-1]}), nil
}

// States returns the timelines and this member's backups. With an error, there may be more.
func (p Places) States(ctx context.Context) ([]saved.State, error) {
	var backups []saved.State
	var unlisted error
	if p.BackupDir != "" {
		backups, unlisted = within(ctx, "the backup directory", p.Backups)
	}
	if os.IsNotExist(unlisted) { // the first backup creates it
		unlisted = nil
	}
	timelines, err := p.Timelines(ctx)
	if err == nil {
		err = unlisted
	}
	return append(timelines, backups...), err
}

// within gives up on read when ctx ends, because a directory on a share that hangs does not observe it.
func within[T any](ctx context.Context, place string, read func() (T, error)) (none T, _ error) {
	type result struct {
		value T
		err   error
	}
	done := make(chan result, 1)
	go func() {
		value, err := read()
		done <- result{value, err}
	}()
	select {
	case r := <-done:
		return r.value, r.err
	case <-ctx.Done():
		return none, errors.New(place + " has not responded")
	}
}
