package workers

import (
	"context"

	"sluice/internal/condition"
	"sluice/runtime/backup/archive/replay"
	"sluice/runtime/backup/restorable"
	"sluice/runtime/start/join"
	"sluice/runtime/workers/announce"
)

// RestoreCheck builds the worker that reports whether the cluster would return from a total loss. Without
// --initial-restore, clusters may share an archive, so the member only compares its settings with its peers'.
func (w *Set) RestoreCheck() func(context.Context) error {
	places := w.places()
	founding := join.Founding(w.cfg.Auto, places)
	w.Board.Update(func(s *announce.Status) { s.Founding = &founding })
	w.env.Conditions.Probe("founding", func() []condition.Condition {
		return restorable.CheckSettings(w.env.ID, w.announcedMembers())
	})
	if !founding.Restores || !places.Any() {
		return off
	}
	check := &restorable.Check{
		Env: w.env, Ready: w.stages.Ready, BackupDir: places.BackupDir,
		Latest: founding.Latest, IdentityFile: w.cfg.Auto.IdentityFile,
		Founds: func() bool { return restorable.Founder(w.announcedMembers()).ID == w.env.ID },
		Cluster: func(ctx context.Context) (restorable.Cluster, error) {
			if err := w.barrier(ctx); err != nil {
				return restorable.Cluster{}, err
			}
			return restorable.ClusterOf(w.stages.Store.Revision(), w.announcedMembers()), nil
		},
	}
	if places.Archive.URL != "" {
		check.Archive = &replay.Monitor{Location: places.Archive}
	}
	return check.Run
}

// RestoreMarker builds the worker that records beside the saved states that --initial-restore has been used.
func (w *Set) RestoreMarker() func(context.Context) error {
	if w.cfg.Pin == "" {
		return off
	}
	return func(ctx context.Context) error { return w.places().KeepMarked(ctx, w.env, w.stages.Ready, w.cfg.Pin) }
}

func (w *Set) places() restorable.Places {
	return restorable.Places{Archive: w.cfg.Archive.Location, BackupDir: w.cfg.BackupDir}
}

func (w *Set) announcedMembers() (all []restorable.Member) {
	for _, m := range w.stages.Store.Tables().Members.List() {
		status, _ := w.Board.Peer(m.ID)
		all = append(all, restorable.Member{Member: m, Status: status})
	}
	return all
}
