package workers

import (
	"context"
	"fmt"
	"time"

	"sluice/internal/changed"
	"sluice/runtime/peercall"
	"sluice/runtime/workers/announce"
	"sluice/runtime/workers/fence"
)

// openFence restores the fence from its marker.
func (w *Set) openFence(clusterID uint64, existing bool) (err error) {
	w.Fence, err = fence.Open(w.env, fence.Config{
		SnapDir: w.cfg.SnapDir, ClusterID: clusterID, Existing: existing, Peers: w.fencePeers,
		Publish: func(fenced bool) { w.Board.Update(func(s *announce.Status) { s.Fenced = fenced }) },
	})
	if err != nil || !w.cfg.ForceNewCluster {
		return err
	}
	if marker, fenced := w.Fence.Marker(); fenced { // no majority would be left to check or replace its data
		return fmt.Errorf("cannot force a new cluster: %w (%s); remove the flag, use an unfenced member or a backup, "+
			"or delete %s to accept this member's data", fence.ErrFenced, marker, fence.Path(w.cfg.SnapDir))
	}
	return nil
}

// openGuard restores the list of changed values.
func (w *Set) openGuard() {
	w.Guard = w.Fence.OpenGuard(fence.GuardConfig{
		Voters:     w.otherVoters,
		Announce:   func(count int) { w.Board.Update(func(s *announce.Status) { s.ChangedValues = count }) },
		CleanSince: func() time.Time { return w.Board.Local().CleanPassBegan },
	})
}

func (w *Set) fencePeers() (peers []fence.Peer) {
	table := w.cfg.Network.Members()
	if table == nil { // apply is not built yet
		return nil
	}
	for _, x := range peercall.Others(table.List(), w.env.ID) {
		peers = append(peers, fence.Peer{ID: x.ID, URLs: x.PeerURLs})
	}
	return peers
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

// RunGuard follows the changed values until the member stops.
func (w *Set) RunGuard(ctx context.Context) error {
	return w.Guard.Run(ctx, func(v changed.Value) error {
		view := w.stages.Store.View()
		defer view.Release()
		return view.KV.CheckValue(v.Key, v.Revision, nil)
	}, w.Scrubber.RequestPass)
}

// LeaderTerm returns the term that this member leads, or 0. It hides the leadership of a fenced member from the
// workers that act on local state.
func (w *Set) LeaderTerm() uint64 {
	if w.Fence.Fenced() {
		return 0
	}
	return w.stages.Raft.LeaderTerm()
}

// RaiseCorrupt proposes the CORRUPT alarm for the member id. It drops the verdict of a hash check that began before
// this member was fenced, because the alarm would stop the whole cluster.
func (w *Set) RaiseCorrupt(ctx context.Context, id uint64) error {
	if err := w.Fence.Err(); err != nil {
		return err
	}
	return w.stages.Alarms.RaiseCorrupt(ctx, id)
}

// PeerFenced reports whether the member id has announced that it is fenced.
func (w *Set) PeerFenced(id uint64) bool {
	status, _ := w.Board.Peer(id)
	return status.Fenced
}
