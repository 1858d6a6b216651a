package leadership

import (
	"context"
	"slices"
	"time"

	"go.uber.org/zap"

	"sluice/internal/event"
	"sluice/internal/text"
	"sluice/runtime/workers/worker"
)

const (
	// The longest pauses between two probes of the peers' disks and between two transfers, in election timeouts.
	probePauseMax    = 8
	transferPauseMax = 32
	// A write that takes more than hungElections election timeouts is worse than a critical volume.
	hungElections = 5
	// stuckWarningInterval is how often a fenced leader logs that it has no successor.
	stuckWarningInterval = 30 * time.Second
)

// A reason makes a leader step down. Its successor must be in a condition that gives it no reason to hand back.
type reason struct {
	label   string // in the metric
	message string
	clause  string    // in the event
	worst   condition // of the successor
}

var (
	becauseFenced = reason{
		"fenced", "transferring leadership because this member is fenced", "it is fenced", criticalSpace,
	}
	becauseFull = reason{
		"space", "transferring leadership because this member's volume is nearly full", "its volume is nearly full",
		slowDisk,
	}
	becauseSlow = reason{"disk", "leadership is handed over because of the disk", "of its disk", lowSpace}
)

// stepDown is the state of RunStepDown.
type stepDown struct {
	*Controller
	timer    commitTimer
	commit   uint64 // at the last check
	trial    trial
	probes   backoff
	reason   reason // of the last attempt
	attempts backoff
	failures int       // in a row
	warnAt   time.Time // when to log that a fenced leader has no successor

	stalledSince, stalledAt time.Time // the beginning of the latest stall, and when it was last seen
}

// RunStepDown transfers leadership while this member is unfit to lead and a better voter has caught up.
//
//   - A fenced member campaigns and accepts transfers like any other, because it may hold the only complete log. It
//     replicates that log, but sends no snapshot.
//   - A member with a critical volume may have to fall behind, which a leader cannot.
//   - A leader with a stalled disk keeps sending heartbeats, but stops applying at --raft-unsynced-bytes.
func (c *Controller) RunStepDown(ctx context.Context) error {
	work, cancel := worker.UntilStop(ctx, c.env)
	defer cancel()
	s := stepDown{Controller: c}
	return worker.Every(ctx, c.env, c.env.Heartbeat, func(context.Context) error {
		s.check(work)
		return nil
	})
}

func (s *stepDown) check(ctx context.Context) {
	term := s.cfg.Raft.LeaderTerm()
	if term == 0 {
		s.warnAt, s.timer = time.Time{}, commitTimer{}
		return
	}
	status := s.cfg.Raft.Status()
	s.committed.Store(s.commit)
	s.commit = status.GetCommit()
	_, last := s.cfg.Raft.Log()
	s.backlog.Store(int64(s.timer.observe(time.Now(), s.commit, last)))
	switch s.condition(s.env.ID) {
	case fenced:
		if !s.attempt(ctx, term, becauseFenced, 0) {
			s.warnStuck()
		}
		return
	case criticalSpace:
		if s.attempt(ctx, term, becauseFull, 0) {
			return
		}
	}
	if index, ok := s.peersFaster(ctx, term); ok {
		s.attempt(ctx, term, becauseSlow, index)
	}
}

// attempt transfers leadership to a suitable voter that has the entry at index, unless the last attempt was too recent:
// raft accepts no proposals meanwhile. It reports whether there is such a voter.
func (s *stepDown) attempt(ctx context.Context, term uint64, why reason, index uint64) (found bool) {
	worst := why.worst
	if why == becauseSlow && s.cfg.Stall() > hungElections*s.env.Election {
		worst = criticalSpace
	}
	list := slices.DeleteFunc(s.successors(), func(next successor) bool {
		return next.lag > 0 || next.match < index || next.condition > worst
	})
	if len(list) == 0 {
		return false
	}
	if why != s.reason {
		s.reason, s.attempts = why, backoff{}
	}
	next := list[s.failures%len(list)]
	// The same cause may have struck the successor since its last announcement.
	if !s.attempts.due() || s.conditionNow(ctx, next.id) > max(next.condition, slowDisk) {
		return true
	}
	log := s.env.Log.With(
		zap.String("local-member-id", text.Hex(s.env.ID)), zap.String("transferee-member-id", text.Hex(next.id)))
	log.Warn(why.message, event.Field(event.Handover, "{member} hands over its leadership because %s.", why.clause))
	err := s.transferOnce(ctx, term, next.id)
	if err == nil {
		s.failures = 0
		s.countStepDown(why.label)
	} else {
		s.failures++
		if ctx.Err() == nil {
			log.Warn("leadership transfer failed", zap.Error(err))
		}
	}
	if err != nil || why != becauseFenced { // a fenced leader renews no leases, so it never waits after a success
		s.attempts.record(s.env.Election, transferPauseMax)
	}
	return true
}

func (s *stepDown) warnStuck() {
	switch {
	case s.warnAt.IsZero():
		s.warnAt = time.Now().Add(s.env.Election)
	case time.Now().After(s.warnAt):
		s.warnAt = time.Now().Add(stuckWarningInterval)
		s.env.Log.Warn("this member is fenced but still leads, because no unfenced voter has caught up; "+
			"leases are neither renewed nor expired", zap.String("local-member-id", text.Hex(s.env.ID)))
	}
}

// backoff spaces out attempts.
type backoff struct {
	pause time.Duration
	next  time.Time
}

func (b *backoff) due() bool { return !time.Now().Before(b.next) }

// record notes the end of an attempt. The pause doubles from 2 to limit units, and starts over after limit units pass
// unused.
func (b *backoff) record(unit, limit time.Duration) {
	if time.Since(b.next) > limit*unit {
		b.pause = 0
	}
	b.pause = min(2*max(b.pause, unit), limit*unit)
	b.next = time.Now().Add(b.pause)
}
