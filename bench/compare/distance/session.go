package distance

import (
	"context"
	"fmt"
	"math/rand/v2"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"sluice/bench/compare"
	"sluice/bench/launch"
	"sluice/bench/process"
	"sluice/bench/stats"
	"sluice/internal/sleep"
)

// session is a running scenario.
type session struct {
	scenario         string
	cluster          *launch.Cluster
	leader, follower *clientv3.Client
	followerDaemon   *process.Daemon
	figures          []compare.Figure
}

func newSession(scenario string, cluster *launch.Cluster) (s *session, err error) {
	s = &session{scenario: scenario, cluster: cluster, followerDaemon: cluster.Members[0]}
	if s.followerDaemon == cluster.FirstLeader {
		s.followerDaemon = cluster.Members[1]
	}
	if s.leader, err = cluster.Client(cluster.FirstLeader); err != nil {
		return nil, err
	}
	s.follower, err = cluster.Client(s.followerDaemon)
	return s, err
}

func (s *session) add(name string, value float64) {
	s.figures = append(s.figures, compare.Figure{Name: s.scenario + ": " + name, Value: value})
}

// call is one kind of call. prepare, unless nil, precedes each one and is not timed.
type call struct {
	name        string
	prepare, do func(context.Context) error
}

// timeCalls adds the median time of n calls of each kind. The random pause before each one lets the previous call's
// messages arrive, and keeps the calls out of step with the heartbeats.
func (s *session) timeCalls(ctx context.Context, n int, pause time.Duration, calls ...call) error {
	for _, c := range calls {
		var times []float64
		for range n {
			if c.prepare != nil {
				if err := c.prepare(ctx); err != nil {
					return fmt.Errorf("before %s: %w", c.name, err)
				}
			}
			sleep.For(ctx, pause+rand.N(pause))
			began := time.Now()
			if err := c.do(ctx); err != nil {
				return fmt.Errorf("%s: %w", c.name, err)
			}
			times = append(times, milliseconds(time.Since(began)))
		}
		s.add(c.name+", ms", stats.Median(times))
	}
	return nil
}

func milliseconds(d time.Duration) float64 { return d.Seconds() * 1000 }
