package replicate

import (
	"errors"
	"fmt"
	"testing"
)

// overload makes the leader take a proposal every 10 ms, and delays its link to each follower differently.
func (c *timedCluster) overload(leader *member) {
	for _, m := range c.others(leader) {
		c.arrival[[2]uint64{leader.c.set.ID, m.c.set.ID}] = c.now + 200 + c.rng.IntN(600)
	}
	c.every(10, leader, func() { leader.propose(c.cluster, uint64(c.now), uint64(c.now)) })
}

// resign asks followers to replace the leader of term, and lets them campaign in turns.
func (c *timedCluster) resign(term uint64, followers []*member) {
	for rank, m := range followers {
		c.at(c.now+c.rng.IntN(5), m, func() { m.c.replace(term) })
		for turn := 5 + rank*campaignStep; turn < electionAfter; turn += len(followers) * campaignStep {
			c.at(c.now+turn, m, func() { m.c.succeed(term) })
		}
	}
}

func TestFollowersReplaceALeaderThatResigns(t *testing.T) {
	for _, voters := range []int{3, 5} {
		forEachSeed(t, voters, true, func(c *timedCluster) error {
			old := c.leader()
			term := old.c.standing.Term
			c.overload(old)
			c.runFor(150 + c.rng.IntN(600))
			c.resign(term, c.others(old))
			c.runFor(100)
			for _, m := range c.others(old) {
				if s := m.c.standing; s.Term != term+1 || s.Leader == 0 || s.Leader == old.c.set.ID {
					return fmt.Errorf("%d voters: member %d is at %+v after term %d", voters, m.c.set.ID, s, term)
				}
				if m.c.losses.transferTerm != term+1 {
					return fmt.Errorf("member %d counts a lost leader", m.c.set.ID)
				}
			}
			return nil
		})
	}
}

func TestResignationThatReachesNoQuorumOrComesLateChangesNothing(t *testing.T) {
	forEachSeed(t, 5, true, func(c *timedCluster) error {
		leader := c.leader()
		term := leader.c.standing.Term
		c.resign(term, c.others(leader)[:2])
		c.runFor(3 * electionAfter)
		c.resign(term-1, c.others(leader))
		c.runFor(tickEvery)
		for id, m := range c.members {
			if s := m.c.standing; s.Term != term || s.Leader != leader.c.set.ID {
				return fmt.Errorf("member %d is at %+v, want term %d", id, s, term)
			}
		}
		return nil
	})
}

func TestLossOfALeaderCountsAfterAResignationWithoutEffect(t *testing.T) {
	forEachSeed(t, 3, true, func(c *timedCluster) error {
		leader := c.leader()
		term, follower := leader.c.standing.Term, c.others(leader)[0]
		c.resign(term, []*member{leader, follower})
		c.runFor(electionAfter)
		if leader.c.resigning == 0 {
			return errors.New("the leader renews leases without a confirmation")
		}
		c.runFor(resignElections * electionAfter)
		if c.leader() != leader || leader.c.resigning != 0 || follower.c.losses.transferTerm > term {
			return fmt.Errorf("the resignation is not forgotten: %+v, %d", follower.c.losses, leader.c.resigning)
		}
		return nil
	})
}
