package monitor

import (
	"context"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"sluice/runtime/internal/announce"
	"sluice/runtime/internal/worker"
	"sluice/stages/apply/members"
)

// slowElections is the number of election timeouts for which a slow write is announced.
const slowElections = 10

// DiskConfig connects a Disk monitor to its member.
type DiskConfig struct {
	Raft          StalledRaft
	WriteDuration func() time.Duration // of the WAL write in progress; 0 if there is none
	Successors    func() []uint64      // candidates for leadership, best first
	StallMax      time.Duration        // a longer write counts as stalled
	Board         *announce.Board      // exchanges which disks are slow; optional
	Voters        func() []members.Member
}

// Disk detects a stalled WAL write, and makes a stalled leader transfer leadership if its peers' disks are faster.
//
// The raft loop does not wait for the disk, so a stalled leader keeps sending heartbeats and its peers notice nothing,
// but it acknowledges no writes. Its proposals are in the peers' logs; it responds only once they are in its own too.
type Disk struct {
	env worker.Env
	cfg DiskConfig

	// Owned by Run.
	observed time.Duration
	slowAt   time.Time // when a write last took more than half of StallMax
	slow     bool      // as announced
	logged   bool      // the current stall
	handover handover

	// Written by Run, read by health probes.
	stalled atomic.Bool
	changed atomic.Pointer[chan struct{}]
}

// NewDisk returns a Disk monitor for the member env.
func NewDisk(env worker.Env, cfg DiskConfig) *Disk {
	m := &Disk{env: env, cfg: cfg, handover: newHandover(env, cfg.Raft, cfg.Successors)}
	m.changed.Store(new(make(chan struct{})))
	return m
}

// Stalled reports whether clients should avoid this member because of its disk: a write is stalled, and either a quorum
// of other voters has faster disks or requests are timing out. When all disks are slow, there is nowhere better to go.
func (m *Disk) Stalled() bool { return m.stalled.Load() }

// Changed returns a channel that is closed at the next change of Stalled.
func (m *Disk) Changed() <-chan struct{} { return *m.changed.Load() }

// Run checks the disk once per heartbeat.
func (m *Disk) Run(ctx context.Context) error {
	return worker.Every(ctx, m.env, m.env.Heartbeat, m.check)
}

func (m *Disk) check(ctx context.Context) error {
	m.observed = observedStall(m.observed, m.cfg.WriteDuration(), m.env.Heartbeat)
	m.announce()
	stalled := m.observed > m.cfg.StallMax
	m.report(stalled)
	avoid := stalled && (m.Stalled() || m.observed > m.env.RequestTimeout || m.peersFaster())
	if m.stalled.Swap(avoid) != avoid {
		close(*m.changed.Swap(new(make(chan struct{}))))
	}
	if !stalled {
		return m.handover.check(ctx, 0)
	}
	return m.handover.check(ctx, m.observed)
}

// announce tells the peers whether this disk has been slow recently.
func (m *Disk) announce() {
	if m.observed > m.cfg.StallMax/fasterBy {
		m.slowAt = time.Now()
	}
	slow := time.Since(m.slowAt) < slowElections*m.env.Election
	if slow != m.slow && m.cfg.Board != nil {
		m.slow = slow
		m.cfg.Board.Update(func(s *announce.Status) { s.SlowDisk = slow })
	}
}

// peersFaster reports whether the other voters that do not announce a slow disk are a quorum.
func (m *Disk) peersFaster() bool {
	if m.cfg.Board == nil {
		return true
	}
	voters, faster := m.cfg.Voters(), 0
	for _, v := range voters {
		if status, _ := m.cfg.Board.Peer(v.ID); v.ID != m.env.ID && !status.SlowDisk {
			faster++
		}
	}
	return faster > len(voters)/2
}

// report logs the beginning and the end of a stall.
func (m *Disk) report(stalled bool) {
	switch {
	case stalled == m.logged:
	case stalled:
		m.env.Log.Warn("a write to the log is stalled",
			zap.Duration("took", m.observed), zap.Duration("expected-duration", m.cfg.StallMax))
	default:
		m.env.Log.Info("the stalled write to the log has ended")
	}
	m.logged = stalled
}

// observedStall returns how much of the current write's duration counts against the disk, given the result of the
// check one interval ago. The clock keeps running while the process is paused, so one check adds at most two intervals.
func observedStall(previous, write, interval time.Duration) time.Duration {
	return min(write, previous+2*interval)
}
