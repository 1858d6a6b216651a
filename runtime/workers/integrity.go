package workers

import (
	"context"
	"time"

	"sluice/internal/changed"
	"sluice/runtime/peercall"
	"sluice/runtime/workers/announce"
	"sluice/runtime/workers/fence"
)

func (w *Set) openIntegrity() {
	w.Integrity = fence.OpenGuard(w.env, fence.GuardConfig{
		SnapDir: w.cfg.SnapDir, Fence: w.Fence, Voters: w.otherVoters,
		Announce:   func(count int) { w.Board.Update(func(s *announce.Status) { s.ChangedValues = count }) },
		CleanSince: func() time.Time { return w.Board.Local().CleanPassBegan },
	})
}

func (w *Set) otherVoters() (others []fence.Voter, ok bool) {
	table := w.cfg.Network.Members()
	if table == nil || w.stages.Raft == nil { // the stages are not built yet
		return nil, false
	}
	for _, m := range peercall.Others(table.Voters(), w.env.ID) {
		state := fence.VoterDown
		switch status, announced := w.Board.Peer(m.ID); {
		case status.Fenced || status.ChangedValues > 0:
			state = fence.VoterDamaged
		case announced || w.connected(m.ID): // etcd announces nothing
			state = fence.Progress(w.stages.Raft.Status(), m.ID, w.PeerFenced)
		}
		others = append(others, state)
	}
	return others, true
}

// RunIntegrity follows the changed values until the member stops.
func (w *Set) RunIntegrity(ctx context.Context) error {
	return w.Integrity.Run(ctx, func(v changed.Value) error {
		view := w.stages.Store.View()
		defer view.Release()
		return view.KV.CheckValue(v.Key, v.Revision, nil)
	}, w.Scrubber.RequestPass)
}
