package member

import (
	"cmp"
	"context"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"sluice/runtime/backup/archive"
	"sluice/runtime/backup/restorable"
	"sluice/runtime/workers/announce"
	"sluice/runtime/workers/system"
	"sluice/stages/propose"
	"sluice/stages/wire"
)

// Options configures how a member detects damage, replaces lost members and keeps backups. The zero value turns
// all of it off.
type Options struct {
	LearnerFirst     bool          // add new members as learners, and promote them once they are stable
	LearnerRole      string        // "voter", "standby" or "replica"; empty means "voter"
	ReplaceDeadAfter time.Duration // silence after which a standby replaces a voter

	BackupDir      string
	BackupInterval time.Duration
	BackupKeep     int // number of this member's backups to keep; 0 keeps all

	Archive archive.Options
	Pin     restorable.Pin // of an --initial-restore that the backups and the archive will outdate

	ScrubInterval time.Duration // pause between scrub passes
	AutoRepair    bool
	AutoDefrag    bool

	CompactNearQuota bool          // compact when the database nears its quota
	CompactRetention time.Duration // of history, which those compactions keep
}

// Role returns what the member is meant to become while it is a learner.
func (o Options) Role() announce.Role { return cmp.Or(announce.Role(o.LearnerRole), announce.Voter) }

// openSafeguards creates the status board and restores the fence. The stages use both, so it precedes them.
func (m *Member) openSafeguards() error {
	m.board = announce.New(m.env, announce.Config{
		Network: &m.net, Role: m.cfg.Role(),
		Space: func() *announce.Space { return m.space.Status() }, // the guard exists before the network
		// Peers take an announced entry to be on this member's disk.
		Applied: func() uint64 { return min(m.applied.get(), m.stored.get()) },
		Raft: func() (stored uint64, cutOff bool) {
			if m.service == nil { // the stages are not built yet
				return 0, false
			}
			return m.stored.get(), m.service.Undialled()
		},
		Watched: func() int64 {
			if m.watch == nil { // a Stepped member has none
				return 0
			}
			return m.watch.OldestNeeded()
		},
	})
	if err := m.openArchive(); err != nil {
		return err
	}
	if err := m.openFence(); err != nil {
		return err
	}
	m.openGuard()
	return nil
}

// buildSafeguards builds the guards and the recovery workers, which send their own entries to out. A worker that no
// other component calls is built later, by its row in wiring.go.
func (m *Member) buildSafeguards(out system.Proposer) {
	m.own = out
	m.alarms = system.Alarms{Member: m, Log: m.log, Largest: m.largestPrefixes}
	m.buildAdmission()
	m.guard.FenceUnidentified() // before the scrubber, which then requests a pass
	m.buildRoles()
	m.buildScrubber()
	m.buildRepairs()
	m.buildAutoDefrag()
}

// off is a worker that is turned off.
func off(context.Context) error { return nil }

// proposeOwn proposes one of the member's own requests, and waits for its result.
func (m *Member) proposeOwn(ctx context.Context, r *pb.InternalRaftRequest) (wire.Result, error) {
	return m.own.Propose(ctx, system.AsRoot(m.apply, r), propose.System)
}

func (m *Member) connected(id uint64) bool { return !m.net.ActiveSince(id).IsZero() }

// barrier returns once the member has applied everything that was committed before the call.
func (m *Member) barrier(ctx context.Context) error { return m.Barrier(ctx, nil) }
