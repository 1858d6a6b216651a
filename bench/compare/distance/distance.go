// Package distance measures calls through each member of a cluster whose members are far apart. The command's --help has
// the method.
package distance

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"sluice/bench/command/flags"
	"sluice/bench/command/host"
	"sluice/bench/compare"
	"sluice/bench/launch"
	"sluice/internal/sleep"
)

const about = `Starts three members behind proxies that delay their links. The clients are next to the member that ` +
	`they call. Each scenario has a cluster of its own:

  regions     60 ms apart: the median of each kind of call, one at a time, from etcd's Go client. Then 1,000 puts ` +
	`and 1,000 gets a second through the followers.
  zones       2 ms apart, and each sync takes 1 ms longer. Use --dir /dev/shm for syncs of 1 ms.
  kubernetes  20 ms apart: kube-apiserver on a follower creates config maps, and reads them from the store.
  loopback    no delay: the CPU time of all members for a put, at 200 a second and at saturation.

Use --control with the previous release to see what has changed.`

// scenario is a cluster and what is measured on it.
type scenario struct {
	name      string
	rtt, sync time.Duration
	measure   func(context.Context, *session) error
}

var scenarios = []scenario{
	{name: "regions", rtt: 60 * time.Millisecond, measure: measureRegions},
	{name: "zones", rtt: 2 * time.Millisecond, sync: time.Millisecond, measure: measureZones},
	{name: "kubernetes", rtt: 20 * time.Millisecond, measure: measureKubernetes},
	{name: "loopback", measure: measureLoopback},
}

// Run is the command compare distance.
func Run(ctx context.Context, h host.Host, args []string) error {
	c, f := compare.New(h, "distance", about)
	only := f.String("only", "", "run only the scenario of this `name`")
	if err := c.Parse(f, args); err != nil {
		return err
	}
	chosen := slices.DeleteFunc(slices.Clone(scenarios), func(s scenario) bool { return *only != "" && s.name != *only })
	if len(chosen) == 0 {
		return flags.Invalid(fmt.Errorf("unknown scenario %q: choose from regions, zones, kubernetes and loopback", *only))
	}
	return c.Each(ctx, "Three members at a distance", func(server launch.Server) (r compare.Run, err error) {
		for _, s := range chosen {
			c.Progress.Showf("%s", s.name)
			figures, err := s.run(ctx, c.Config(server, 3, launch.LargeQuota))
			if err != nil {
				return r, fmt.Errorf("%s: %w", s.name, err)
			}
			r.Figures = append(r.Figures, figures...)
		}
		return r, nil
	})
}

func (s scenario) run(ctx context.Context, cfg launch.Config) (_ []compare.Figure, err error) {
	cfg.RTT, cfg.SlowDisk = s.rtt, launch.SlowDisk{Delay: s.sync}
	cluster, err := launch.Start(ctx, cfg, nil)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, cluster.Stop()) }()
	session, err := newSession(s.name, cluster)
	if err != nil {
		return nil, err
	}
	sleep.For(ctx, time.Second) // until all streams are up
	if err := s.measure(ctx, session); err != nil {
		return nil, err
	}
	leader, err := cluster.Leader(ctx)
	if err == nil && leader != cluster.FirstLeader {
		err = errors.New("the leader has changed")
	}
	return session.figures, err
}
