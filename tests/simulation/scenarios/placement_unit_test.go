package scenarios

import (
	"testing"
	"time"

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
