package rows

import (
	"context"
	"fmt"
	"path/filepath"
	"time"

	"sluice/bench/launch"
	"sluice/bench/process"
	"sluice/internal/sleep"
)

// clusterMembers is the size of the clusters that are measured.
const clusterMembers = 3

// beginCluster starts the members of a new cluster and fills it. Its leader is called until aim says otherwise.
func (m *Member) beginCluster(ctx context.Context) error {
	c, err := launch.Start(ctx, launch.Config{
		Program: m.program.Path, Count: m.group.Members, Flags: m.program.Flags, Env: m.program.Env,
		Parent: m.dir, Prefix: "cluster-", RTT: m.group.RTT,
	}, func(c *launch.Cluster) error {
		if m.group.Security == Plain {
			return nil
		}
		return process.RequireCertificates(c.Cluster, filepath.Join(c.Dir, "certificates"))
	})
	if err != nil {
		return err
	}
	m.cluster, m.daemon = c.Cluster, c.FirstLeader
	return m.filled(ctx)
}

// leader waits until a member says that it leads, at most 30 s.
func (m *Member) leader(ctx context.Context) (*process.Daemon, error) {
	ctx, cancel := context.WithTimeout(ctx, 30*time.Second)
	defer cancel()
	for {
		d, err := m.cluster.Leader(ctx)
		if err == nil {
			return d, nil
		}
		if err := sleep.OrError(ctx, 50*time.Millisecond); err != nil {
			return nil, fmt.Errorf("%s: %w", m.Name, process.ErrNoLeader)
		}
	}
}

// aim makes clients of one address call the leader, or the first member that follows.
func (m *Member) aim(ctx context.Context, leader bool) error {
	d, err := m.leader(ctx)
	if err != nil {
		return err
	}
	m.daemon = d
	if leader {
		return nil
	}
	for _, other := range m.cluster.Members {
		if other != d {
			m.daemon = other
			return nil
		}
	}
	return fmt.Errorf("%s: no member follows", m.Name)
}

// at makes the cell call the leader, whoever that is before a run, or a member that follows.
func (c Cell) at(leader bool) Cell {
	run := c.Run
	c.Name += ", at a follower"
	if leader {
		c.Name = c.Name[:len(c.Name)-len("a follower")] + "the leader"
	}
	c.Run = func(ctx context.Context, m *Member) (Sample, error) {
		if err := m.aim(ctx, leader); err != nil {
			return nil, err
		}
		return run(ctx, m)
	}
	return c
}

// W14: three members, what they cost together.
func clusters(s Settings) Family {
	keys := s.Size(keySpace)
	one, many := getTraffic(1, 1, keys, false), getTraffic(8, 64, keys, false)
	spread := stockGetTraffic(9, 64, keys, false)
	spread.spread = true
	return Family{ID: "W14", Title: "three members, costs summed", Groups: []Group{
		{Members: clusterMembers, Fill: filled(keys, 256), Cells: []Cell{
			stockPutTraffic(1, 1, keys, 256).cell(s, "put 256 B", "put", P50).at(true),
			putTraffic(1, 1, keys, 256).cell(s, "put 256 B", "put", P50).at(true),
			stockPutTraffic(8, 64, keys, 256).cell(s, "put 256 B", "put", CPU).at(true),
			putTraffic(8, 64, keys, 256).cell(s, "put 256 B", "put", CPU).at(true),
			one.cell(s, "linearizable get", "get").at(true),
			one.cell(s, "linearizable get", "get").at(false),
			many.cell(s, "linearizable get", "get").at(true),
			many.cell(s, "linearizable get", "get").at(false),
			spread.cell(s, "linearizable get, spread", "get", CPU),
		}},
	}}
}
