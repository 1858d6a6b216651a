package leadership

import (
	"context"
	"errors"
	"slices"
	"time"

	"sluice/runtime/workers/announce"
	"sluice/stages/replicate/peer"
)

// lostDelay is the mean round trip from which a link counts as down. A ping that fails counts as pingTimeout.
const lostDelay = pingTimeout * 3 / 4

// cutOffVoters returns the voters that do not respond to this leader, although another voter says that it hears them.
// That is only a hint, because the other voter needs some seconds to notice a death.
func (c *Controller) cutOffVoters() (ids []uint64) {
	others := c.otherVoters()
	var witnesses []announce.Status
	var unheard []uint64
	for _, v := range others {
		connected := c.cfg.Network.ActiveSince(v.ID)
		// The first poll starts within an election timeout of connecting, and may take another. etcd responds to none.
		due := connected.IsZero() || c.cfg.Network.RunsSluice(v.ID) && time.Since(connected) > 2*c.env.Election
		if status, ok := c.cfg.Board.Peer(v.ID); ok {
			witnesses = append(witnesses, status)
		} else if due {
			unheard = append(unheard, v.ID)
		}
	}
	return slices.DeleteFunc(unheard, func(id uint64) bool {
		return !slices.ContainsFunc(witnesses, func(w announce.Status) bool {
			_, silent := w.Silence[id]
			return !silent && !slices.Contains(w.Lacks, id)
		})
	})
}

// reach counts the other voters that id is connected to. One that nobody can ping, such as an etcd member, counts for a
// follower as it does for the leader.
func (s survey) reach(id uint64) (voters int) {
	for _, other := range s.voters {
		_, reported := s.reports[other]
		delay, pinged := s.reports[id].Delays[other]
		switch {
		case other == id:
		case id == s.leader || !pinged && !reported && other != s.leader:
			if !slices.Contains(s.down, other) && !slices.Contains(s.cutOff, other) {
				voters++
			}
		case pinged && (delay < lostDelay || other == s.leader): // its report has arrived, however slow that link is
			voters++
		}
	}
	return voters
}

// reachesMore reports whether id could serve the clients of a voter that this leader cannot.
func (s survey) reachesMore(id uint64) bool {
	_, reported := s.reports[id]
	return reported && s.reach(id) > s.reach(s.leader)
}

// reachingMore returns the fit voters that reach more voters than the leader.
func (s survey) reachingMore() []uint64 {
	return slices.DeleteFunc(slices.Clone(s.fit), func(id uint64) bool { return !s.reachesMore(id) })
}

// answersPing reports whether a voter that seems cut off can be reached. Its status may only have waited for a volume.
func (c *Controller) answersPing(ctx context.Context, id uint64) bool {
	ctx, cancel := context.WithTimeout(ctx, pingTimeout)
	defer cancel()
	_, err := c.cfg.Network.Call(ctx, id, callPing, nil)
	return err == nil || errors.Is(err, peer.ErrCall)
}

// onlyReachedBy returns a voter that id reaches and the leader does not, if id reaches more voters. Otherwise it returns 0.
func (s survey) onlyReachedBy(id uint64) uint64 {
	for _, other := range slices.Concat(s.cutOff, s.down) {
		if delay, pinged := s.reports[id].Delays[other]; pinged && delay < lostDelay && s.reachesMore(id) {
			return other
		}
	}
	return 0
}
