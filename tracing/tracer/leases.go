package tracer

import "sluice/tracing"

// phases cuts a lease request into pieces. The time between two phases counts towards the later one.
func (c *course) phases(p *tracing.Phases) {
	c.to(p.List()[0].From, partReceive, tracing.Stamp{})
	for _, x := range p.List() {
		if to := min(x.To, c.end); to > c.at {
			c.pieces = append(c.pieces, piece{name: x.Name, from: c.at, to: to, stamp: tracing.Stamp{In: x.Taken, Peer: x.Leader}})
			c.at = to
		}
	}
	c.rest(partReply)
}

// leaseForwarded says why the leader responded late to a lease request.
func (e *evidence) leaseForwarded(p piece) culprit {
	leader, took := e.other(p.stamp.Peer), p.to-p.from
	if leader == nil || leader.lease.Out == 0 || p.to != e.trip.Phases.LastForward().To {
		return culprit{partForward, p.stamp.Peer}
	}
	switch st := leader.lease; {
	case 2*leader.paused(st.Out-took, st.Out) >= took:
		return culprit{blameLeader, leader.Member}
	case leader.syncsExplain(took), leader.diskBound && 3*int64(st.Sync) > took:
		return culprit{partFsync, leader.Member}
	case 2*(st.Out-st.In) < took:
		return culprit{blameNetwork, leader.Member}
	case 2*int64(st.Sync) > st.Out-st.In:
		return culprit{partCatchup, leader.Member}
	}
	return culprit{partExpire, leader.Member}
}

// syncsExplain reports whether a member's disk accounts for the time of a lease request. Such a request waits until the
// member has stored and applied the committed entries, and can queue behind others that do.
func (s *Story) syncsExplain(took int64) bool {
	return s.floors != nil && s.floors.Sync >= int64(tickLateMin) && 4*s.floors.Sync >= took
}

// findDiskWait notes whether writes to the log took most of an interval, and the background job that delayed them.
func (s *Story) findDiskWait(local *Home, from, to int64) {
	if from == to {
		return
	}
	var busy int64
	local.Trails.Persist.Backward(func(st *tracing.Stamp) bool {
		if took := st.Write + st.Sync; took >= tickLateMin {
			busy += max(min(st.Out, to)-max(st.Out-int64(took), from), 0)
		}
		return st.Out > from
	})
	s.diskBound = 2*busy > to-from
	if s.diskBound {
		s.job = local.Pacer.Behind(from, to)
	}
}
