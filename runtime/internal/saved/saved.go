// Package saved finds the newest state that a lost cluster has left in its archive and its backups.
//
// A restore or a forced start raises the revision, so a later state has a higher one. Where the times say otherwise,
// an empty or unrelated cluster has written to the same place, and only an operator can choose.
package saved

import (
	"context"
	"path/filepath"
	"slices"
	"time"

	"sluice/internal/archive/replay"
	"sluice/internal/archive/store"
	"sluice/runtime/internal/recovery/backup"
)

// Places is where a member saves its data. Either may be empty.
type Places struct {
	Archive   store.Location
	BackupDir string
}

// Timelines returns the end of each timeline in the archive.
func (p Places) Timelines(ctx context.Context) (states []State, err error) {
	if p.Archive.URL == "" {
		return nil, nil
	}
	extents, err := replay.Extents(ctx, p.Archive)
	for _, e := range extents {
		states = append(states, State{
			Path: p.Archive.URL, Revision: e.Last.Revision, Time: e.Last.Time,
			Timeline: e.Name, Began: e.Began, FirstRevision: e.First.Revision,
		})
	}
	return states, err
}

// Backups returns the backup with the highest revision, and the most recent one if that is another.
func (p Places) Backups() ([]State, error) {
	var all []State
	err := backup.Each(p.BackupDir, func(name string, taken time.Time, revision int64) {
		all = append(all, State{Path: filepath.Join(p.BackupDir, name), Revision: revision, Time: taken})
	})
	if err != nil || len(all) == 0 {
		return nil, err
	}
	return slices.Compact([]State{Highest(all), all[len(all)-1]}), nil
}
