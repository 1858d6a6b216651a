package faults

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"

	"sluice/bench/compare/faults/network"
	"sluice/bench/launch/machine"
	"sluice/bench/process"
	"sluice/internal/sleep"
)

// role is an index of cluster.members.
type role int

const (
	leader role = iota
	follower
)

const clientPort, peerPort = 2379, 2380

// cluster is a set of members on a network of their own.
type cluster struct {
	network  *network.Network
	members  []*member // once started, the first leader comes first
	cleanups []func() error
	terms    terms
}

// start founds the cluster and waits until every member serves. The caller must call close even after an error.
func (c *cluster) start(ctx context.Context, s setup) (err error) {
	c.network, err = network.New(s.members)
	if err != nil {
		return err
	}
	c.cleanups = append(c.cleanups, func() error {
		c.network.Close()
		return nil
	})
	for i := range s.members {
		err = c.launch(s, network.Host(i+1))
		if err != nil {
			return err
		}
	}
	for _, m := range c.members {
		err = m.awaitServing(ctx)
		if err != nil {
			return err
		}
	}
	return retry(ctx, "find the leader", func(ctx context.Context) error {
		i, err := c.findLeader(ctx)
		c.members[leader], c.members[i] = c.members[i], c.members[leader]
		return err
	})
}

func describe(s setup, host network.Host) *process.Daemon {
	name := func(h network.Host) string { return fmt.Sprint("m", h) }
	d := &process.Daemon{
		Program: s.program, Name: name(host), Dir: filepath.Join(s.dir, name(host), "data"),
		Client: host.URL(clientPort), Peer: host.URL(peerPort),
	}
	for peer := network.Host(1); peer <= network.Host(s.members); peer++ {
		if peer != host {
			d.Others = append(d.Others, name(peer)+"="+peer.URL(peerPort))
		}
	}
	switch {
	case s.row.load.memoryLimited && s.side == Etcd:
		d.Env = []string{fmt.Sprint("GOMEMLIMIT=", memoryBytesMax)}
	case s.row.load.memoryLimited:
		d.Extra = []string{fmt.Sprint("--memory-limit=", memoryBytesMax)}
	}
	if s.side == Untraced {
		d.Extra = append(d.Extra, "--trace-slow=0", "--trace-queued=0")
	}
	return d
}

func (c *cluster) launch(s setup, host network.Host) error {
	m := &member{Daemon: describe(s, host), host: host, bytesMax: runawayBytes, down: true}
	volume := filepath.Dir(m.Dir)
	err := os.MkdirAll(volume, 0o700)
	if err != nil {
		return err
	}
	unmount, err := s.host.Mount(volume)
	if err != nil {
		return err
	}
	c.cleanups = append(c.cleanups, unmount)
	m.Output, err = os.Create(filepath.Join(s.logs, m.Name+".log"))
	if err != nil {
		return err
	}
	c.cleanups = append(c.cleanups, m.Output.Close)
	if s.row.millicores > 0 {
		m.cgroup, err = machine.NewCPUCgroup(s.row.millicores)
		if err != nil {
			return err
		}
		c.cleanups = append(c.cleanups, m.cgroup.Remove)
		m.Under = m.cgroup.Enter()
	}
	m.Under = append(m.Under, c.network.Enter(host)...)
	m.HoldSyncs(m.holdSync)
	prompt := backoff.Config{BaseDelay: 50 * time.Millisecond, Multiplier: 1, MaxDelay: 50 * time.Millisecond}
	m.admin, err = c.connect([]*member{m},
		grpc.WithConnectParams(grpc.ConnectParams{Backoff: prompt, MinConnectTimeout: callTimeout}))
	if err != nil {
		return err
	}
	c.members = append(c.members, m)
	c.cleanups = append(c.cleanups, func() error {
		m.kill()
		m.stalled.Store(false)
		return nil
	})
	return m.start()
}

// connect returns etcd's client with its default settings.
func (c *cluster) connect(members []*member, options ...grpc.DialOption) (*clientv3.Client, error) {
	config := clientv3.Config{
		Logger: zap.NewNop(), DialOptions: append(options, grpc.WithContextDialer(c.network.Dial)),
	}
	for _, m := range members {
		config.Endpoints = append(config.Endpoints, m.Client)
	}
	client, err := clientv3.New(config)
	if err == nil {
		c.cleanups = append(c.cleanups, func() error {
			_ = client.Close() // reports the cancellation that it causes
			return nil
		})
	}
	return client, err
}

// findLeader returns the index of the leader, and records the members' IDs.
func (c *cluster) findLeader(ctx context.Context) (int, error) {
	found := -1
	for i, m := range c.members {
		status, err := pb.NewMaintenanceClient(m.admin.ActiveConnection()).Status(ctx, &pb.StatusRequest{})
		if err != nil {
			return 0, err
		}
		m.id = status.Header.MemberId
		if status.Leader == m.id {
			found = i
		}
	}
	if found < 0 {
		return 0, process.ErrNoLeader
	}
	return found, nil
}

func (c *cluster) peers(m *member) []*member {
	return slices.DeleteFunc(slices.Clone(c.members), func(other *member) bool { return other == m })
}

// repair ends every fault.
func (c *cluster) repair() (err error) {
	c.network.Heal()
	for _, m := range c.members {
		m.syncDelay.Store(0)
		m.stalled.Store(false)
		err = errors.Join(err, m.cgroup.LiftCPULimit())
		if m.down {
			err = errors.Join(err, m.start())
		} else {
			_ = m.Signal(syscall.SIGCONT) // sample reports a process that has ended
		}
	}
	return err
}

// monitor samples the members until ctx ends.
func (c *cluster) monitor(ctx context.Context) {
	for sleep.For(ctx, 100*time.Millisecond) {
		for _, m := range c.members {
			m.sample()
		}
	}
}

// cpuTime returns the CPU time that all members have used so far.
func (c *cluster) cpuTime() (sum time.Duration) {
	for _, m := range c.members {
		m.sample()
		m.mu.Lock()
		sum += m.endedCPU + m.cpu
		m.mu.Unlock()
	}
	return sum
}

func (c *cluster) close() (err error) {
	for _, cleanup := range slices.Backward(c.cleanups) {
		err = errors.Join(err, cleanup())
	}
	return err
}
