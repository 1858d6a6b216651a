package monitor

import (
	"context"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"sluice/runtime/internal/worker"
)

// DiskConfig connects a Disk monitor to its member.
type DiskConfig struct {
	Raft          StalledRaft
	WriteDuration func() time.Duration // of the WAL write in progress; 0 if there is none
	Successors    func() []uint64      // candidates for leadership, best first
	StallMax      time.Duration        // a longer write counts as stalled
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

// Stalled reports whether the disk is stalled.
func (m *Disk) Stalled() bool { return m.stalled.Load() }

// Changed returns a channel that is closed at the next change of Stalled.
func (m *Disk) Changed() <-chan struct{} { return *m.changed.Load() }

// Run checks the disk once per heartbeat.
func (m *Disk) Run(ctx context.Context) error {
	return worker.Every(ctx, m.env, m.env.Heartbeat, m.check)
}

func (m *Disk) check(ctx context.Context) error {
	m.observed = observedStall(m.observed, m.cfg.WriteDuration(), m.env.Heartbeat)
	if stalled := m.observed > m.cfg.StallMax; stalled != m.Stalled() {
		m.setStalled(stalled)
	}
	if !m.Stalled() {
		return m.handover.check(ctx, 0)
	}
	return m.handover.check(ctx, m.observed)
}

func (m *Disk) setStalled(stalled bool) {
	m.stalled.Store(stalled)
	close(*m.changed.Swap(new(make(chan struct{}))))
	if stalled {
		m.env.Log.Warn("the disk of the log does not answer; this member is not ready",
			zap.Duration("took", m.observed), zap.Duration("expected-duration", m.cfg.StallMax))
	} else {
		m.env.Log.Info("the disk of the log answers again")
	}
}

// observedStall returns how much of the current write's duration counts against the disk, given the result of the
// check one interval ago. The clock keeps running while the process is paused, so one check adds at most two intervals.
func observedStall(previous, write, interval time.Duration) time.Duration {
	return min(write, previous+2*interval)
}
