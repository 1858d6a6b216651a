package replicate

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"testing/cryptotest"

	"go.etcd.io/raft/v3/raftpb"

	"sluice/tests/testkit/longtest"
)

var failoverSeeds = flag.Uint64("failover-seeds", longtest.PickForIntegration[uint64](3, 50), "number of seeds for each failover")

// All times in this file are in milliseconds.
const (
	tickEvery      = 100
	electionAfter  = 10 * tickEvery
	slowSync       = 1200 // longer than the election timeout
	campaignStep   = 25   // as in package leadership
	failoverGiveUp = 120_000
)

// timedCluster gives the disks and links of a cluster a duration. Its seed decides raft's timeouts and every delay, so
// a run can be repeated exactly.
type timedCluster struct {
	*cluster
	rng     *rand.Rand
	now     int
	events  map[int][]func()
	link    int
	arrival map[[2]uint64]int // of the latest message on each link
	sync    map[*member]int
	writing map[*member]bool
}

// forEachSeed runs test on new clusters that have a leader.
func forEachSeed(t *testing.T, voters int, preVote bool, test func(c *timedCluster) error) {
	for seed := range *failoverSeeds {
		cryptotest.SetGlobalRandom(t, seed)
		c := &timedCluster{
			cluster: newCluster(t, voters, func(s *Settings) { s.PreVote = preVote }), rng: rand.New(rand.NewPCG(seed, 0)),
			events: map[int][]func(){}, arrival: map[[2]uint64]int{}, sync: map[*member]int{}, writing: map[*member]bool{},
		}
		c.elect()
		for _, id := range c.ids {
			m := c.members[id]
			c.every(tickEvery, m, func() { m.c.tick(m.c.lastTick+tickEvery, tickEvery) })
		}
		if err := test(c); err != nil {
			t.Errorf("seed %d: %v", seed, err)
		}
	}
}

// at runs event on m unless m is dead by then, and starts the writes and messages that it causes.
func (c *timedCluster) at(when int, m *member, event func()) {
	c.events[when] = append(c.events[when], func() {
		if m == nil || c.members[m.c.set.ID] == nil {
			return
		}
		event()
		for m.turn(c.cluster); len(m.work) > 0; {
			m.apply(c.cluster)
		}
		c.startWrite(m)
		for _, msg := range c.net {
			to, way := c.members[msg.GetTo()], [2]uint64{msg.GetFrom(), msg.GetTo()}
			c.arrival[way] = max(c.arrival[way], c.now+c.link+1+c.rng.IntN(2))
			c.at(c.arrival[way], to, func() { to.c.peer(PeerInput{Messages: []*raftpb.Message{msg}}) })
		}
		c.net = nil
	})
}

func (c *timedCluster) every(period int, m *member, event func()) {
	var repeat func()
	repeat = func() {
		event()
		c.at(c.now+period, m, repeat)
	}
	c.at(c.now+c.rng.IntN(period), m, repeat)
}

// startWrite writes all queued appends as one batch. As in persist, a commit index alone needs no sync.
func (c *timedCluster) startWrite(m *member) {
	batch, done := len(m.appends), c.now
	if batch == 0 || c.writing[m] {
		return
	}
	if slices.ContainsFunc(m.c.inFlight, func(w write) bool { return w.votes || w.bytes > 0 }) {
		done += c.sync[m]
	}
	c.writing[m] = true
	c.at(done, m, func() {
		var responses []*raftpb.Message // persist releases those of a batch together
		for i := range batch {
			responses = append(responses, m.appends[i].Responses...)
			m.appends[i].Responses = nil
		}
		m.appends[batch-1].Responses = responses
		for range batch {
			m.persist(c.cluster)
		}
		c.writing[m] = false
	})
}

func (c *timedCluster) runFor(period int) {
	for end := c.now + period; c.now < end; c.now++ {
		for i := 0; i < len(c.events[c.now]); i++ { // an event can add another
			c.events[c.now][i]()
		}
		delete(c.events, c.now)
	}
}

// failOver kills the leader and runs until the next one has committed. Each survivor notices the death after the
// leader's last message, and then campaigns in its turns for one election timeout.
func (c *timedCluster) failOver() (terms uint64, took int) {
	dead, died := c.leader(), c.now
	survivors, term := c.others(dead), dead.c.standing.Term
	delete(c.members, dead.c.set.ID)
	for rank, m := range survivors {
		noticed := max(died, c.arrival[[2]uint64{dead.c.set.ID, m.c.set.ID}])
		c.at(noticed, m, func() { m.c.gone(dead.c.set.ID) })
		for turn := rank * campaignStep; turn < electionAfter; turn += len(survivors) * campaignStep {
			turn += c.rng.IntN(campaignStep / 2)
			c.at(noticed+turn, m, func() { m.c.succeed(m.c.standing.Term) })
		}
	}
	for c.leader() == nil {
		c.runFor(10)
		if c.now > died+failoverGiveUp {
			c.t.Fatal("no leader")
		}
	}
	return c.leader().c.standing.Term - term, c.now - died
}

func TestFailoverTakesOneTermOnSlowDisksAndLinks(t *testing.T) {
	for _, f := range []struct {
		sync, link        int
		noPreVote, loaded bool
	}{
		{}, {sync: 15}, {sync: 40}, {sync: slowSync}, {sync: 2 * slowSync}, {link: 100}, {sync: 40, link: 40},
		{sync: slowSync, link: 40}, {sync: 40, noPreVote: true}, {sync: 400, loaded: true},
	} {
		for _, voters := range []int{3, 5} {
			t.Run(fmt.Sprintf("%d voters %+v", voters, f), func(t *testing.T) {
				forEachSeed(t, voters, !f.noPreVote, func(c *timedCluster) error {
					c.link = f.link
					for _, m := range c.members {
						c.sync[m] = f.sync
					}
					rounds := 3 // the candidate's vote, the others' votes, the first entry
					if follower := c.others(c.leader())[0]; f.loaded {
						c.every(300, follower, func() { follower.propose(c.cluster, uint64(c.now), uint64(c.now)) })
						rounds += 4 // two writes ahead of the pre-vote, and again ahead of the first entry
					}
					c.runFor(2000 + c.rng.IntN(tickEvery))
					terms, took := c.failOver()
					if voters > 3 && f.sync >= slowSync && terms > 1 && terms <= 5 {
						return nil // the others can time out, and split the vote, while the candidate syncs
					}
					if terms != 1 || took > rounds*f.sync+8*f.link+150 {
						return fmt.Errorf("%d terms in %d ms", terms, took)
					}
					return nil
				})
			})
		}
	}
}

// The candidate's own syncs are quick, so it learns only from failed terms how long its voter needs.
func TestFailoverTakesFewTermsWhenOnlyOneDiskIsSlow(t *testing.T) {
	for _, preVote := range []bool{true, false} {
		for follower := range 2 {
			forEachSeed(t, 3, preVote, func(c *timedCluster) error {
				c.sync[c.others(c.leader())[follower]] = 1800
				if terms, _ := c.failOver(); terms > 6 {
					return fmt.Errorf("follower %d slow, pre-vote %t: %d terms", follower, preVote, terms)
				}
				return nil
			})
		}
	}
}

func TestFailoverEndsWhenOneDiskSyncsForSeveralElectionTimeouts(t *testing.T) {
	for follower := range 2 {
		forEachSeed(t, 3, true, func(c *timedCluster) error {
			c.sync[c.others(c.leader())[follower]] = 6 * electionAfter
			if terms, _ := c.failOver(); terms > 6 {
				return fmt.Errorf("follower %d slow: %d terms", follower, terms)
			}
			return nil
		})
	}
}
