package distance

import (
	"context"
	"fmt"
	"time"

	"golang.org/x/sync/errgroup"

	"sluice/bench/load/puts"
	"sluice/bench/process"
)

const connections = 6

// atRate returns an open loop of that many puts a second.
func atRate(perSecond int, length time.Duration) puts.Load {
	return puts.Load{
		Connections: connections, InFlight: 256, ValueBytes: valueBytes, Interval: time.Second / time.Duration(perSecond),
		Ops: int(length.Seconds()) * perSecond / connections,
	}
}

func run(ctx context.Context, load puts.Load, urls []string) (*puts.Result, error) {
	r, err := load.Run(ctx, urls)
	if err == nil && r.Failed > 0 {
		err = fmt.Errorf("%d calls have failed", r.Failed)
	}
	return r, err
}

// measureLoad sends puts and gets at the same time, first through the followers and then through the leader.
func measureLoad(ctx context.Context, s *session) error {
	urls := map[string][]string{"followers": s.cluster.URLs[1:], "the leader": s.cluster.URLs[:1]}
	for _, through := range []string{"followers", "the leader"} {
		var results [2]*puts.Result
		var loads errgroup.Group
		for i := range results {
			load := atRate(1000, 5*time.Second)
			load.Reads = i == 1
			loads.Go(func() (err error) {
				results[i], err = run(ctx, load, urls[through])
				return err
			})
		}
		if err := loads.Wait(); err != nil {
			return err
		}
		for i, kind := range []string{"puts", "gets"} {
			for _, percent := range []float64{50, 99} {
				took := time.Duration(results[i].Latency.Quantile(percent / 100))
				s.add(fmt.Sprintf("1,000 %s a second through %s: p%g, ms", kind, through, percent), milliseconds(took))
			}
		}
	}
	return nil
}

func measureLoopback(ctx context.Context, s *session) error {
	saturating := puts.Load{Connections: connections, InFlight: 16, ValueBytes: valueBytes, Duration: 4 * time.Second}
	for i, load := range []puts.Load{atRate(200, 4*time.Second), saturating} {
		before, err := s.cpuTime()
		if err != nil {
			return err
		}
		r, err := run(ctx, load, s.cluster.URLs)
		if err != nil {
			return err
		}
		after, err := s.cpuTime()
		if err != nil {
			return err
		}
		name := []string{"CPU time of a put at 200 a second, µs", "CPU time of a put at saturation, µs"}[i]
		s.add(name, 1000*milliseconds(after-before)/float64(r.Latency.Count()))
	}
	return nil
}

func (s *session) cpuTime() (sum time.Duration, err error) {
	for _, d := range s.cluster.Members {
		used, err := process.CPUTime(d.PID())
		if err != nil {
			return 0, err
		}
		sum += used
	}
	return sum, nil
}
