package runtime

import (
	"context"
	"fmt"

	"sluice/runtime/internal/announce"
	"sluice/runtime/internal/fence"
	"sluice/runtime/internal/remote"
)

// ErrFenced rejects work that depends on the data of a fenced member.
var ErrFenced = fence.ErrFenced

// Fenced returns ErrFenced, wrapped with the reason, while this member's data cannot be trusted. Nothing that comes
// from its data may then reach a client. It costs one atomic load while the member is not fenced.
func (m *Member) Fenced() error { return m.fence.Err() }

// FenceChanged returns a channel that is closed at the next change of Fenced.
func (m *Member) FenceChanged() <-chan struct{} { return m.fence.Changed() }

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
		return fmt.Errorf("cannot force a new cluster: %w (%s); use an unfenced member or a backup, "+
			"or delete %s to accept this member's data", ErrFenced, marker, fence.Path(m.cfg.snapDir()))
	}
	return nil
}

// unfencedLeader hides the leadership of a fenced member from the workers that act on local state.
type unfencedLeader struct{ m *Member }

func (l unfencedLeader) LeaderTerm() uint64 {
	if l.m.fence.Fenced() {
		return 0
	}
	return l.m.replicate.LeaderTerm()
}

// raiseCorrupt drops the verdict of a hash check that began before the fence. The alarm would stop the whole cluster.
func (m *Member) raiseCorrupt(ctx context.Context, id uint64) error {
	if err := m.Fenced(); err != nil {
		return err
	}
	return m.alarms.RaiseCorrupt(ctx, id)
}

func (m *Member) fencePeers() (peers []fence.Peer) {
	table := m.net.Members()
	if table == nil { // apply is not built yet
		return nil
	}
	for _, x := range remote.Others(table.List(), m.env.ID) {
		peers = append(peers, fence.Peer{ID: x.ID, URLs: x.PeerURLs})
	}
	return peers
}
