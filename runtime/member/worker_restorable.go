package member

import (
	"context"

	"sluice/internal/condition"
	"sluice/runtime/backup/archive/replay"
	"sluice/runtime/backup/restorable"
	"sluice/runtime/start/join"
	"sluice/runtime/workers/announce"
)

// restoreCheck builds the worker that reports whether the cluster would return from a total loss. Without
// --initial-restore, clusters may share an archive, so the member only compares its settings with its peers'.
func (m *Member) restoreCheck() func(context.Context) error {
	places := m.places()
	founding := join.Founding(m.cfg.Auto, places)
	m.board.Update(func(s *announce.Status) { s.Founding = &founding })
	m.env.Conditions.Probe("founding", func() []condition.Condition {
		return restorable.CheckSettings(m.env.ID, m.announcedMembers())
	})
	if !founding.Restores || !places.Any() {
		return off
	}
	check := &restorable.Check{
		Env: m.env, Ready: m.ready, BackupDir: places.BackupDir,
		Latest: founding.Latest, IdentityFile: m.cfg.Auto.IdentityFile,
		Founds: func() bool { return restorable.Founder(m.announcedMembers()).ID == m.env.ID },
		Cluster: func(ctx context.Context) (restorable.Cluster, error) {
			if err := m.barrier(ctx); err != nil {
				return restorable.Cluster{}, err
			}
			return restorable.ClusterOf(m.apply.Revision(), m.announcedMembers()), nil
		},
	}
	if places.Archive.URL != "" {
		check.Archive = &replay.Monitor{Location: places.Archive}
	}
	return check.Run
}

// restoreMarker builds the worker that records beside the saved states that --initial-restore has been used.
func (m *Member) restoreMarker() func(context.Context) error {
	if m.cfg.Pin == "" {
		return off
	}
	return func(ctx context.Context) error { return m.places().KeepMarked(ctx, m.env, m.ready, m.cfg.Pin) }
}

func (m *Member) places() restorable.Places {
	return restorable.Places{Archive: m.cfg.Archive.Location, BackupDir: m.cfg.BackupDir}
}

func (m *Member) announcedMembers() (all []restorable.Member) {
	for _, x := range m.apply.Tables().Members.List() {
		status, _ := m.board.Peer(x.ID)
		all = append(all, restorable.Member{Member: x, Status: status})
	}
	return all
}
