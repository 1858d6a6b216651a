package member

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
func (m *Member) openFence() (err error) {
	m.fence, err = fence.Open(m.env, fence.Config{
		SnapDir: m.cfg.snapDir(), ClusterID: m.boot.ClusterID, Existing: m.boot.Existing, Peers: m.fencePeers,
		Publish: func(fenced bool) { m.board.Update(func(s *announce.Status) { s.Fenced = fenced }) },
	})
	if err != nil || !m.cfg.ForceNewCluster {
		return err
	}
	if marker, fenced := m.fence.Marker(); fenced { // no majority would be left to check or replace its data
		return fmt.Errorf("cannot force a new cluster: %w (%s); remove the flag, use an unfenced member or a backup, "+
			"or delete %s to accept this member's data", fence.ErrFenced, marker, fence.Path(m.cfg.snapDir()))
	}
	return nil
}

// openGuard restores the list of changed values.
func (m *Member) openGuard() {
	m.guard = m.fence.OpenGuard(fence.GuardConfig{
		Voters:     m.otherVoters,
		Announce:   func(count int) { m.board.Update(func(s *announce.Status) { s.ChangedValues = count }) },
		CleanSince: func() time.Time { return m.board.Local().CleanPassBegan },
	})
}

func (m *Member) fencePeers() (peers []fence.Peer) {
	table := m.net.Members()
	if table == nil { // apply is not built yet
		return nil
	}
	for _, x := range peercall.Others(table.List(), m.env.ID) {
		peers = append(peers, fence.Peer{ID: x.ID, URLs: x.PeerURLs})
	}
	return peers
}

func (m *Member) otherVoters() (others []fence.Voter, ok bool) {
	table := m.net.Members()
	if table == nil || m.replicate == nil { // the stages are not built yet
		return nil, false
	}
	for _, x := range peercall.Others(table.Voters(), m.env.ID) {
		state := fence.VoterDown
		switch status, announced := m.board.Peer(x.ID); {
		case status.Fenced || status.ChangedValues > 0:
			state = fence.VoterDamaged
		case announced || m.connected(x.ID): // etcd announces nothing
			state = fence.Progress(m.replicate.Status(), x.ID, m.PeerFenced)
		}
		others = append(others, state)
	}
	return others, true
}

// runGuard follows the changed values until the member stops.
func (m *Member) runGuard(ctx context.Context) error {
	return m.guard.Run(ctx, func(v changed.Value) error {
		view := m.apply.View()
		defer view.Release()
		return view.KV.CheckValue(v.Key, v.Revision, nil)
	}, m.scrubber.RequestPass)
}

// unfencedLeader hides the leadership of a fenced member from the workers that act on local state.
type unfencedLeader struct{ m *Member }

// LeaderTerm returns the term that this member leads, or 0.
func (l unfencedLeader) LeaderTerm() uint64 {
	if l.m.fence.Fenced() {
		return 0
	}
	return l.m.replicate.LeaderTerm()
}

// raiseCorrupt proposes the CORRUPT alarm for the member id. It drops the verdict of a hash check that began before
// this member was fenced, because the alarm would stop the whole cluster.
func (m *Member) raiseCorrupt(ctx context.Context, id uint64) error {
	if err := m.fence.Err(); err != nil {
		return err
	}
	return m.alarms.RaiseCorrupt(ctx, id)
}

// PeerFenced reports whether the member id has announced that it is fenced.
func (m *Member) PeerFenced(id uint64) bool {
	status, _ := m.board.Peer(id)
	return status.Fenced
}
