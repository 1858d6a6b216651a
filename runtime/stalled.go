package runtime

import (
	"context"
	"errors"
	"time"

	"go.uber.org/zap"
)

// ErrDiskStalled says that a write of the log has not come back for longer than it may take.
var ErrDiskStalled = errors.New("the disk of the log does not answer")

// Stalled returns ErrDiskStalled while the disk of the log does not answer, nil else: whoever probes this member
// should send its clients elsewhere.
func (m *Member) Stalled() error {
	if m.stalled.Load() {
		return ErrDiskStalled
	}
	return nil
}

// StallChanged returns a channel that is closed when what Stalled returns changes after this call.
func (m *Member) StallChanged() <-chan struct{} { return *m.restall.Load() }

// setStalled is called by watchDisk alone, and by New.
func (m *Member) setStalled(stalled bool) {
	m.stalled.Store(stalled)
	next := make(chan struct{})
	if last := m.restall.Swap(&next); last != nil {
		close(*last)
	}
}

func (c *Config) diskStallMax() time.Duration {
	if c.DiskStallMax > 0 {
		return c.DiskStallMax
	}
	return c.Election
}

// observedStall returns how much of the current write's duration counts against the disk, given the result of the
// check one interval ago. The clock keeps running while the process is paused, so one check adds at most two intervals.
func observedStall(previous, write, interval time.Duration) time.Duration {
	return min(write, previous+2*interval)
}

// watchDisk is the worker that has a leader hand over whose log cannot be written. Its heartbeats go on, since the
// raft loop does not wait for the disk, so that nobody else would notice; but nothing is acknowledged any more. What was
// proposed is in the others' logs, if not in this one, and nothing of it is answered here before it is in both.
func (m *Member) watchDisk(ctx context.Context) error {
	look := time.NewTicker(m.cfg.Heartbeat)
	defer look.Stop()
	var asked time.Time
	var took time.Duration
	for {
		select {
		case <-look.C:
		case <-ctx.Done():
			return ctx.Err()
		case <-m.stopping:
			return nil
		}
		took = observedStall(took, m.persist.Stalled(), m.cfg.Heartbeat)
		if stalled := took > m.cfg.diskStallMax(); stalled != m.stalled.Load() {
			m.setStalled(stalled)
			asked = time.Time{}
			if stalled {
				m.log.Warn("the disk of the log does not answer; this member is not ready",
					zap.Duration("took", took), zap.Duration("expected-duration", m.cfg.diskStallMax()))
			} else {
				m.log.Info("the disk of the log answers again")
			}
		}
		term := m.leaderTerm()
		if !m.stalled.Load() || term == 0 || time.Since(asked) < m.cfg.Election {
			continue
		}
		if next := m.successors(); len(next) > 0 {
			asked = time.Now()
			m.log.Warn("leadership is handed over because of the disk", zap.String("local-member-id", hex(m.boot.local)),
				zap.String("transferee-member-id", hex(next[0])))
			if err := m.replicate.TransferIn(ctx, term, next[0]); err != nil {
				return err
			}
		}
	}
}
