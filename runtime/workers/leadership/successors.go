package leadership

import (
	"cmp"
	"context"
	"slices"

	"go.etcd.io/raft/v3/tracker"
)

// condition says how unfit a member is to lead. A greater one is worse.
type condition int

const (
	healthy condition = iota
	slowDisk
	lowSpace
	criticalSpace
	fenced
)

// condition returns the last known condition of the member id, which may be this one. A member that announces nothing
// counts as healthy: it may be etcd.
func (c *Controller) condition(id uint64) condition {
	status, _ := c.cfg.Board.Peer(id)
	if id == c.env.ID {
		status.Fenced, status.Space = c.cfg.Fenced(), c.cfg.Space()
	}
	switch space := status.Space; {
	case status.Fenced:
		return fenced
	case space != nil && space.Critical:
		return criticalSpace
	case space != nil && space.Low:
		return lowSpace
	case status.SlowDisk:
		return slowDisk
	}
	return healthy
}

// conditionNow is condition with a fresh status, if the member gives one in time.
func (c *Controller) conditionNow(ctx context.Context, id uint64) condition {
	if c.cfg.Network.RunsSluice(id) {
		ctx, cancel := context.WithTimeout(ctx, c.env.Election/2)
		defer cancel()
		_, _ = c.cfg.Board.Fetch(ctx, id) // on failure, the last status counts
	}
	return c.condition(id)
}

// successor is a voter that could replace the leader. Only the leader knows its progress.
type successor struct {
	id        uint64
	condition condition
	match     uint64
	lag       uint64 // entries that it lacks, of those that were committed a heartbeat ago
}

// successors returns the other connected, unfenced voters, best first: by lag, condition, length of the log, and age
// of the connection. etcd considers only the last, so it can pick a member that has a stalled disk or is catching up.
func (c *Controller) successors() (list []successor) {
	progress, leader, network := c.cfg.Raft.Status().Progress, c.leader(), c.cfg.Network
	committed := c.committed.Load()
	for _, v := range network.Members().Voters() {
		p := progress[v.ID]
		s := successor{id: v.ID, condition: c.condition(v.ID), match: p.Match, lag: committed - min(p.Match, committed)}
		if p.State != tracker.StateReplicate {
			s.lag++ // the leader is still probing it
		}
		if s.id != c.env.ID && s.id != leader && s.condition != fenced && p.State != tracker.StateSnapshot &&
			!network.ActiveSince(s.id).IsZero() {
			list = append(list, s)
		}
	}
	slices.SortStableFunc(list, func(a, b successor) int {
		return cmp.Or(cmp.Compare(a.lag, b.lag), cmp.Compare(a.condition, b.condition), cmp.Compare(b.match, a.match),
			network.ActiveSince(a.id).Compare(network.ActiveSince(b.id)))
	})
	return list
}
