package space

import (
	"context"
	"slices"
	"time"

	"go.uber.org/zap"

	"sluice/internal/text"
	"sluice/runtime/peercall"
	"sluice/runtime/workers/announce"
	"sluice/runtime/workers/worker"
	"sluice/stages/apply/members"
)

// alarmHoldMin keeps the alarm from flapping, and gives a restarted member time to hear from its peers.
const alarmHoldMin = 3 * time.Second

// Alarm is the cluster's NOSPACE alarm for full volumes.
type Alarm interface {
	VolumeAlarmActive() bool
	SetVolumeAlarm(ctx context.Context, active bool) error
}

// Board provides the peers' announcements; see announce.Board.
type Board interface {
	Peer(id uint64) (announce.Status, bool)
	Fetch(ctx context.Context, id uint64) (announce.Status, error)
}

// Network reports the state of the peer connections.
type Network interface {
	ActiveSince(id uint64) time.Time // zero while the member id is not connected
	QuorumFor(d time.Duration) bool  // a quorum of voters has been connected for d
}

// reviewer is the state of RunAlarm.
type reviewer struct {
	*Guard
	activeSince time.Time // of the alarm
}

// RunAlarm raises and disarms the alarm.
func (g *Guard) RunAlarm(ctx context.Context) error {
	work, cancel := worker.UntilStop(ctx, g.env)
	defer cancel()
	r := reviewer{Guard: g}
	return worker.Each(ctx, g.env, g.wake, func(ctx context.Context) error {
		err := r.reviewAlarm(work)
		if err == nil {
			return nil
		}
		if ended := worker.Sleep(ctx, g.env, g.env.Election); ended != nil {
			return ended
		}
		g.env.Log.Warn("failed to update the NOSPACE alarm", zap.Error(err))
		return nil
	})
}

// reviewAlarm makes the alarm match the voters' volumes. Every voter applies the same rule to the same announcements.
func (r *reviewer) reviewAlarm(ctx context.Context) error {
	active := r.cfg.Alarm.VolumeAlarmActive()
	if !active {
		r.activeSince = time.Time{}
	} else if r.activeSince.IsZero() {
		r.activeSince = time.Now()
	}
	vs := r.voters(r.volumes.last())
	switch {
	case !slices.ContainsFunc(vs, func(v voter) bool { return v.id == r.env.ID }):
		return nil
	case r.behind() || !r.settled(): // its knowledge of the cluster is out of date
		return nil
	case active && time.Since(r.activeSince) < alarmHoldMin:
		return nil
	case !r.turnedLow.Swap(false) && vs.needAlarm() == active: // volumes often fill together, between two polls
		return nil
	}
	r.fetch(ctx)
	return r.setAlarm(ctx, r.voters(r.volumes.read()))
}

// setAlarm raises or disarms the alarm, unless it matches vs.
func (g *Guard) setAlarm(ctx context.Context, vs voters) error {
	needed := vs.needAlarm()
	if needed == g.cfg.Alarm.VolumeAlarmActive() {
		return nil
	}
	if needed {
		var low []string
		for _, id := range vs.low() {
			low = append(low, text.Hex(id))
		}
		g.env.Log.Warn("too few voters have free disk space; raising the NOSPACE alarm",
			zap.Strings("low-member-ids", low), g.cfg.Largest())
	} else {
		g.env.Log.Info("enough voters have free disk space; disarming the NOSPACE alarm")
	}
	return g.cfg.Alarm.SetVolumeAlarm(ctx, needed)
}

// fetch refreshes the announcements of the other voters. If one does not respond in time, its last one counts.
func (g *Guard) fetch(ctx context.Context) {
	others := peercall.Others(g.cfg.Tables().Members.Voters(), g.env.ID)
	peercall.FanOut(ctx, others, g.env.Election/2, func(ctx context.Context, m members.Member) (err error) {
		if !g.cfg.Network.ActiveSince(m.ID).IsZero() {
			_, err = g.cfg.Board.Fetch(ctx, m.ID)
		}
		return err
	})
}

// voters combines this member's reading with the latest announcements.
func (g *Guard) voters(r reading) (vs voters) {
	settled := g.settled()
	for _, m := range g.cfg.Tables().Members.Voters() {
		v := voter{id: m.ID, down: settled && g.down(m.ID), Space: g.peerSpace(m.ID)}
		if m.ID == g.env.ID {
			v.Space = g.status(r)
		}
		vs = append(vs, v)
	}
	return vs
}

// down reports whether neither this member nor another voter hears the voter id. The two ends of a broken link would
// otherwise raise an alarm that the others disarm, again and again.
func (g *Guard) down(id uint64) bool {
	if id == g.env.ID || !g.cfg.Network.ActiveSince(id).IsZero() {
		return false
	}
	return !slices.ContainsFunc(g.cfg.Tables().Members.Voters(), func(m members.Member) bool {
		status, announced := g.cfg.Board.Peer(m.ID)
		_, silent := status.Silence[id]
		return announced && !silent && m.ID != g.env.ID && m.ID != id
	})
}

// settled reports whether the member has been connected to a quorum for long enough to tell which voters are down.
func (g *Guard) settled() bool { return g.cfg.Network.QuorumFor(g.env.Election) }

func (g *Guard) peerSpace(id uint64) announce.Space {
	if status, _ := g.cfg.Board.Peer(id); status.Space != nil {
		return *status.Space
	}
	return announce.Space{RoomBytes: unlimited}
}
