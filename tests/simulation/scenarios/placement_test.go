//go:build integration || long

package scenarios

import (
	"testing"
	"time"

	"sluice/tests/testkit"
	"sluice/tests/testkit/bubble"
	"sluice/tests/testkit/simtcp"
	"sluice/tests/testkit/wait"
)

// moveAway adds 50 ms to the round trips between m and its peers.
func (s *scene) moveAway(m *member) {
	for _, other := range s.members {
		s.net.Impair(m.Addr, other.Addr, simtcp.Fault{Delay: 25 * time.Millisecond})
		s.net.Impair(other.Addr, m.Addr, simtcp.Fault{Delay: 25 * time.Millisecond})
	}
}

func TestADeadVoterCausesNoHandover(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		scene := startScene(t, farPlan(3))
		wait.Advance(5 * time.Second)
		leader := scene.leader()
		scene.isolate(scene.follower())
		wait.Advance(30 * time.Second)
		pings := func() (sum int) {
			for _, m := range scene.members {
				sum += scene.metrics(m).count("sluice_handover_pings_total", "")
			}
			return sum
		}
		before := pings()
		wait.Advance(time.Minute)
		if scene.leader() != leader || pings() != before {
			t.Errorf("%s leads in place of %s, after %d further pings", scene.leader().Name, leader.Name, pings()-before)
		}
	})
}

func TestTheChoiceOfADistantLeaderExpires(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		scene := startScene(t, quietPlan())
		wait.Advance(5 * time.Second)
		distant := scene.follower()
		scene.moveAway(distant)
		scene.moveLeader()
		wait.Advance(25 * time.Second)
		if scene.leader() != distant {
			t.Fatal("the chosen leader has not stayed")
		}
		wait.Advance(15 * time.Second)
		if scene.leader() == distant {
			t.Error("the distant member still leads")
		}
	})
}

// awaitPut returns how long it takes until a put through m succeeds.
func (s *scene) awaitPut(m *member, limit time.Duration) time.Duration {
	client, began := s.client(m), time.Now()
	for errOf(client.Put(testkit.Timeout(s.t, 500*time.Millisecond), "k", "")) != nil && time.Since(began) < limit {
		time.Sleep(50 * time.Millisecond)
	}
	return time.Since(began)
}

func TestTheVoterThatReachesBothEndsOfABrokenLinkLeads(t *testing.T) {
	for name, c := range map[string]struct {
		members int
		oneWay  bool
		chosen  bool
	}{"three": {members: 3}, "one way": {members: 3, oneWay: true}, "five": {members: 5}, "chosen": {3, false, true}} {
		t.Run(name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				plan := quietPlan()
				plan.members = c.members
				scene := startScene(t, plan)
				wait.Advance(5 * time.Second)
				if c.chosen {
					scene.moveLeader()
				}
				members := scene.leaderFirst()
				leader, cutOff := members[0], members[1]
				for _, m := range members[2:] { // so either end of the link would be the faster leader
					scene.moveAway(m)
				}
				term := scene.status(leader).RaftTerm
				cut := func() {
					scene.cuts = append(scene.cuts, scene.net.Impair(leader.Addr, cutOff.Addr, simtcp.Fault{Hold: true}))
					if !c.oneWay {
						scene.cuts = append(scene.cuts, scene.net.Impair(cutOff.Addr, leader.Addr, simtcp.Fault{Cut: true}))
					}
				}
				for range 5 {
					cut()
					for _, m := range []*member{cutOff, leader} {
						if took := scene.awaitPut(m, time.Minute); took > 10*time.Second {
							t.Errorf("%s serves again after %v", m.Name, took)
						}
					}
					wait.Advance(5 * time.Second)
					scene.heal()
					wait.Advance(20 * time.Second)
				}
				if now := scene.status(cutOff).RaftTerm; now != term+1 {
					t.Errorf("leadership has moved %d times while the link went down and up", now-term)
				}
			})
		})
	}
}
