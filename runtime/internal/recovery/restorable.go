package recovery

import (
	"cmp"
	"context"
	"slices"

	"sluice/runtime/internal/restorable"
	"sluice/stages/apply/members"
)

// RestoreCheck builds the worker that reports whether the cluster would return from a total loss. Without
// --initial-restore, nobody expects that, and clusters may share an archive.
func (w *Workers) RestoreCheck() func(context.Context) error {
	places := restorable.Places{Archive: w.cfg.Archive.Location, BackupDir: w.cfg.BackupDir}
	if w.cfg.Auto == nil || w.cfg.Auto.Restore == nil || !places.Any() {
		return off
	}
	store := w.stages.Store
	check := &restorable.Check{Env: w.env, Ready: w.stages.Ready}
	check.Places = func() restorable.Places {
		voters := store.Tables().Members.Voters()
		voters = slices.DeleteFunc(slices.Clone(voters), func(m members.Member) bool { return m.Name == "" })
		slices.SortFunc(voters, func(a, b members.Member) int { return cmp.Compare(a.Name, b.Name) })
		if len(voters) > 0 && voters[0].ID == w.env.ID {
			return places
		}
		return restorable.Places{BackupDir: places.BackupDir}
	}
	check.Cluster = func(ctx context.Context) (cluster restorable.Cluster, err error) {
		if err := w.barrier(ctx); err != nil {
			return cluster, err
		}
		cluster.Revision = store.Revision()
		for _, m := range store.Tables().Members.List() { // the members adopt the latest name
			if s, _ := w.Board.Peer(m.ID); s.Archive != nil {
				cluster.Timeline = max(cluster.Timeline, s.Archive.History)
			}
		}
		return cluster, nil
	}
	return check.Run
}
