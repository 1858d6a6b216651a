package monitor

import (
	"context"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"sluice/runtime/workers/announce"
	"sluice/runtime/workers/worker"
	"sluice/stages/apply/members"
)

const (
	// slowElections is the number of election timeouts for which a slow write is announced.
	slowElections = 10
	// A write counts as slow if it takes more than StallMax divided by slowFraction.
	slowFraction = 2
)

// DiskConfig connects a Disk monitor to its member.
type DiskConfig struct {
	WriteDuration func() time.Duration // of the WAL write in progress; 0 if there is none
	StallMax      time.Duration        // a longer write counts as stalled
	Board         *announce.Board      // exchanges which disks are slow; optional
	Voters        func() []members.Member
}

// Disk detects a stalled WAL write, and tells the peers, the health probes and package leadership.
//
// The raft loop does not wait for the disk, so a stalled leader keeps sending heartbeats and its peers notice nothing.
// It serves its clients too, but only until it is --raft-unsynced-bytes ahead of its disk.
type Disk struct {
	env worker.Env
	cfg DiskConfig

	// Owned by Run.
	slowAt time.Time // when a write last took more than half of StallMax
	slow   bool      // as announced
	logged bool      // the current stall

	// Written by Run, read by health probes and Stall.
	observed atomic.Int64 // nanoseconds of the write in progress that count against the disk
	stalled  atomic.Bool
	changed  atomic.Pointer[chan struct{}]
}

// NewDisk returns a Disk monitor for the member env.
func NewDisk(env worker.Env, cfg DiskConfig) *Disk {
	m := &Disk{env: env, cfg: cfg}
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

// Stall returns how long the write in progress has taken, or 0 if that is within StallMax.
func (m *Disk) Stall() time.Duration {
	if observed := m.observe(); observed > m.cfg.StallMax {
		return observed
	}
	return 0
}

func (m *Disk) observe() time.Duration {
	return observedStall(time.Duration(m.observed.Load()), m.cfg.WriteDuration(), m.env.Heartbeat)
}

func (m *Disk) check(context.Context) error {
	observed := m.observe()
	m.observed.Store(int64(observed))
	m.announce(observed)
	m.report(observed)
	avoid := observed > m.cfg.StallMax && (m.Stalled() || observed > m.env.RequestTimeout || m.peersFaster())
	if m.stalled.Swap(avoid) != avoid {
		if m.cfg.Board != nil {
			m.cfg.Board.Update(func(s *announce.Status) { s.Stalled = avoid })
		}
		close(*m.changed.Swap(new(make(chan struct{}))))
	}
	return nil
}

// announce tells the peers whether this disk has been slow recently.
func (m *Disk) announce(observed time.Duration) {
	if observed > m.cfg.StallMax/slowFraction {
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
func (m *Disk) report(observed time.Duration) {
	stalled := observed > m.cfg.StallMax
	switch {
	case stalled == m.logged:
	case stalled:
		m.env.Log.Warn("a write to the log is stalled",
			zap.Duration("took", observed), zap.Duration("expected-duration", m.cfg.StallMax))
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
