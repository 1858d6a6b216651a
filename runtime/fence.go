package runtime

import (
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
	return err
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
