package diagnoses

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"sync/atomic"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"sluice/bench/launch"
	"sluice/bench/launch/collector"
	"sluice/internal/cause"
	"sluice/internal/text"
)

// password is that of both users of a trial with authentication.
const password = "trial"

// cluster is the members of one trial.
type cluster struct {
	*launch.Cluster
	plan
	collector  *collector.Collector
	journal    journal
	logs       []*os.File
	delaySyncs []func(time.Duration)
	opened     []*clientv3.Client
	begun      atomic.Bool // the fault
	tlsAddress string      // of an additional client listener
}

// start starts the members and gives them the plan's leader. The caller must call stop, even after an error.
func (c *cluster) start(ctx context.Context, cfg Config) (err error) {
	if c.collector, err = collector.Keeping(); err != nil {
		return err
	}
	flags := append(c.collector.Flags(), "--trace-queued=0")
	if c.fault != logins {
		flags = append(flags, "--bcrypt-cost=4")
	}
	if c.fault == memoryLimit {
		flags = append(flags, "--"+c.limit)
	}
	if !c.saturating && c.fault != flood { // otherwise only the slow requests are traced
		flags = append(flags, "--distributed-tracing-sampling-rate=1000000")
	}
	c.Cluster, err = launch.New(launch.Config{
		Program: cfg.Program, Count: c.members, Parent: "/dev/shm", Prefix: "sluice-trial-",
		Links: causes[c.fault] == cause.Network || c.incident != nil && c.incident.links,
	})
	if err != nil {
		return err
	}
	for i, d := range c.Members {
		if d.Output, err = os.Create(filepath.Join(c.Dir, launch.LogName(d))); err != nil {
			return err
		}
		c.logs = append(c.logs, d.Output)
		if slices.Contains(c.etcd, i) {
			d.Program, d.Extra = cfg.Etcd, append(slices.Clone(d.Extra), "--bcrypt-cost=4")
		} else {
			d.Extra = slices.Concat(d.Extra, flags, []string{"--distributed-tracing-service-name=" + d.Name})
		}
		switch {
		case c.syncs != nil || c.second != nil || c.fault == smallLimit:
			c.delaySyncs = append(c.delaySyncs, d.ControlSyncs())
		case c.fault == job:
			d.HoldSyncs(volume(c.delay))
		}
		if c.incident != nil && c.incident.configure != nil {
			if err := c.incident.configure(c, i); err != nil {
				return err
			}
		}
	}
	err = errors.Join(os.Symlink(cfg.Program, filepath.Join(c.Dir, "sluice")),
		os.Symlink(cfg.Etcdctl, filepath.Join(c.Dir, "etcdctl")), c.Start(ctx))
	if err != nil {
		return err
	}
	if err := c.makeLeader(ctx, c.leader); err != nil || !c.auth {
		return err
	}
	_, err = c.shell(ctx, fmt.Sprintf(`export ETCDCTL_ENDPOINTS=%s
		for user in root batch; do etcdctl user add $user:%s; etcdctl user grant-role $user root; done
		etcdctl auth enable`, c.Members[c.leader].Client, password))
	return err
}

func (c *cluster) makeLeader(ctx context.Context, member int) error {
	var ids []uint64
	for _, d := range c.Members {
		status, err := d.Status(ctx)
		if err != nil {
			return err
		}
		ids = append(ids, status.Header.MemberId)
		if c.Links != nil {
			c.Links.Name(status.Header.MemberId, d.Name)
		}
	}
	leader, err := c.Leader(ctx)
	if err != nil {
		return err
	}
	client, err := c.Client(leader)
	if err != nil {
		return err
	}
	_, err = client.MoveLeader(ctx, ids[member])
	return err
}

// restart makes the members forget the calls that have filled them.
func (c *cluster) restart(ctx context.Context) error {
	for _, d := range c.Members {
		d.Kill()
	}
	if err := c.Start(ctx); err != nil {
		return err
	}
	return c.makeLeader(ctx, c.leader)
}

func (c *cluster) disconnect() {
	for _, client := range c.opened {
		_ = client.Close() // its members are about to be killed
	}
	c.opened = nil
}

func (c *cluster) stop() (err error) {
	c.disconnect()
	for _, log := range c.logs {
		_ = log.Close() // only the member writes to it
	}
	if c.Cluster != nil {
		err = c.Stop()
	}
	if c.collector != nil {
		c.collector.Stop()
	}
	return err
}

// connect returns a client that takes turns among some members. It logs in only if the plan has authentication.
func (c *cluster) connect(user string, to ...int) (*clientv3.Client, error) {
	cfg := clientv3.Config{Logger: zap.NewNop(), DialTimeout: 10 * time.Second}
	for _, i := range to {
		cfg.Endpoints = append(cfg.Endpoints, c.Members[i].Client)
	}
	if c.auth {
		cfg.Username, cfg.Password = user, password
	}
	client, err := clientv3.New(cfg)
	if err == nil {
		c.opened = append(c.opened, client)
	}
	return client, err
}

// tune runs sluice tune on a member's machine, or for everyone.
func (c *cluster) tune(ctx context.Context, member int, args string) ([]byte, error) {
	if member == everyone {
		member, args = 0, "--cluster "+args
	}
	return c.shell(ctx, "sluice tune --data-dir "+text.Quote(c.Members[member].Dir)+" "+args)
}

// shell runs commands as a user would paste them.
func (c *cluster) shell(ctx context.Context, script string) ([]byte, error) {
	cmd := exec.CommandContext(ctx, "sh", "-ec", script)
	var stderr bytes.Buffer
	cmd.Env, cmd.Stderr = []string{"PATH=" + c.Dir}, &stderr
	out, err := cmd.Output()
	if err != nil {
		return nil, fmt.Errorf("%s: %w: %s%s", script, err, out, &stderr)
	}
	return out, nil
}
