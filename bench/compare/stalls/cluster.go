package stalls

import (
	"context"
	"errors"
	"path/filepath"
	"slices"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"sluice/bench/launch"
	"sluice/bench/launch/volumes"
	"sluice/internal/sleep"
)

// leaseSeconds outlasts a run, because an idle cluster gets no renewals.
const leaseSeconds = 24 * 60 * 60

// cluster is one server's members, each on its own volume and with its own client.
type cluster struct {
	*launch.Cluster
	name    string
	volumes *volumes.Model
	clients []client
	turns   int // so far
}

type client struct {
	*clientv3.Client
	lease clientv3.LeaseID
}

func startCluster(ctx context.Context, name string, cfg launch.Config, model *volumes.Model) (_ *cluster, err error) {
	c := &cluster{name: name, volumes: model}
	c.Cluster, err = launch.Start(ctx, cfg, func(described *launch.Cluster) error {
		for i, d := range described.Members {
			d.Dir = filepath.Join(model.Dir(i), "data")
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	for _, d := range c.Members {
		connection, err := c.Client(d)
		if err != nil {
			return nil, errors.Join(err, c.Stop())
		}
		granted, err := connection.Grant(ctx, leaseSeconds)
		if err != nil {
			return nil, errors.Join(err, c.Stop())
		}
		c.clients = append(c.clients, client{connection, granted.ID})
	}
	return c, nil
}

// leader waits until every member is healthy and serves its client, and returns the leader's position.
func (c *cluster) leader(ctx context.Context) (int, error) {
	if err := c.Await(ctx); err != nil {
		return 0, err
	}
	for _, client := range c.clients {
		if _, err := client.Get(ctx, "ready"); err != nil {
			return 0, err
		}
	}
	d, err := c.Leader(ctx)
	return slices.Index(c.Members, d), err
}

// stall runs the stalls of a turn, and returns when the last one has begun.
func (c *cluster) stall(ctx context.Context, began time.Time, leader int, stalls []stall) error {
	for _, s := range stalls {
		if err := sleep.OrError(ctx, time.Until(began.Add(s.at))); err != nil {
			return err
		}
		if err := c.volumes.Stall((leader+s.role)%memberCount, s.length); err != nil {
			return err
		}
	}
	return nil
}
