package member

import (
	"context"
	"time"

	"go.uber.org/zap"

	"sluice/runtime/workers/worker"
)

// isolationElections is how many election timeouts a restarted member waits for a leader. A cluster that restarts as a
// whole normally has one by then, and its clients never see a member that is not ready.
const isolationElections = 2

// Isolated is closed if the member has restarted, has replayed the entries that it knows to be committed, and finds no
// leader or has no space to follow it. It can then serve requests that need no quorum. Ready may still follow.
func (m *Member) Isolated() <-chan struct{} { return m.isolated }

// watchIsolation is the worker that closes isolated, unless the member gets ready first.
func (m *Member) watchIsolation(ctx context.Context) error {
	if !m.boot.Existing {
		return nil
	}
	for led := time.Now(); ; {
		if err := worker.Sleep(ctx, m.env, m.cfg.Heartbeat); err != nil {
			return err
		}
		select {
		case <-m.ready:
			return nil
		default:
		}
		// A member without space may be unable to take entries from its leader.
		if m.HasConnectedLeader() && m.LowSpace() == nil {
			led = time.Now()
		}
		if time.Since(led) >= isolationElections*m.cfg.Election && m.replayed() {
			m.log.Warn("no quorum since the restart; serving status and serializable reads, but not ready",
				zap.Uint64("applied-index", m.AppliedIndex()))
			close(m.isolated)
			return nil
		}
	}
}

// replayed reports whether the applied state is fit to be shown. Before the end of the replay, it could lack keys and
// permission changes that the member had before. A member that never finished joining has an arbitrarily old state.
func (m *Member) replayed() bool {
	self, _ := m.Tables().Members.Get(m.boot.MemberID)
	return self.Started() && m.AppliedIndex() >= m.CommitIndex()
}
