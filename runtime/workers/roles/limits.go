package roles

import (
	"errors"
	"maps"
	"slices"
	"sync/atomic"

	"go.uber.org/zap"

	"sluice/internal/text"
	"sluice/stages/apply/members"
)

// limits holds each peer's last announced --max-learners. Every member checks its own limit when it applies the
// addition of a learner, so an addition between two limits would leave the members with different memberships.
//
// A peer that is down keeps its entry, because it will apply the log when it returns. Run writes; CheckLimit reads.
type limits struct {
	differing atomic.Pointer[map[uint64]int] // the limits that differ from this member's, by peer
}

func (l *limits) load() map[uint64]int {
	if m := l.differing.Load(); m != nil {
		return *m
	}
	return nil
}

// compareLimits records and reports the peers whose limit differs from this member's.
func (c *Controller) compareLimits() {
	table, _ := c.cfg.Membership()
	own, before, differing := c.cfg.Board.Local().LearnersMax, c.limits.load(), map[uint64]int{}
	for _, m := range table.List() {
		last, differed := before[m.ID]
		status, announced := c.cfg.Board.Peer(m.ID)
		announced = announced && !status.Repairing // a member under repair announces no limit
		switch {
		case !announced && differed:
			differing[m.ID] = last
		case announced && status.LearnersMax != own:
			differing[m.ID] = status.LearnersMax
			if !differed || last != status.LearnersMax {
				c.env.Log.Warn("--max-learners differs from a peer's; set the same value on all members",
					zap.Int("max-learners", own), zap.String("remote-peer-id", text.Hex(m.ID)),
					zap.Int("remote-max-learners", status.LearnersMax))
			}
		}
	}
	c.limits.differing.Store(&differing)
	c.cfg.Mismatch.Set(float64(len(differing)))
}

func (c *Controller) lowestLimit() int {
	return slices.Min(append(slices.Collect(maps.Values(c.limits.load())), c.cfg.Board.Local().LearnersMax))
}

// CheckLimit returns members.ErrTooManyLearners if some member would reject the addition of m to table for that
// reason, and logs the cause. It leaves the plain case of equal limits to apply, as etcd does. CheckLimit is safe for
// concurrent use.
func (c *Controller) CheckLimit(table *members.Table, m members.Member) error {
	differing := c.limits.load()
	if len(differing) == 0 && !c.cfg.LearnerFirst {
		return nil
	}
	lowest := c.lowestLimit()
	if !errors.Is(table.Validate(members.Add(m), lowest), members.ErrTooManyLearners) {
		return nil
	}
	reason := "--learner-first adds every member as a learner: wait for the previous one's promotion, remove a " +
		"learner, or raise --max-learners on all members"
	if len(differing) > 0 {
		reason = "--max-learners differs between members, and the lowest value applies"
	}
	c.env.Log.Warn("refused to add a learner", zap.Strings("peer-urls", m.PeerURLs), zap.Int("max-learners", lowest),
		zap.String("reason", reason))
	return members.ErrTooManyLearners
}
