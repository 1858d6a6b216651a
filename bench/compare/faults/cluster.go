package faults

import (
	"context"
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

	"sluice/bench/compare"
	"sluice/bench/compare/faults/network"
	"sluice/bench/launch/machine"
	"sluice/bench/process"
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
	*compare.Script
	network *network.Network
	members []*member // once started, the first leader comes first
	terms   terms
}

// start founds the cluster and waits until every member serves. It runs until the script ends.
func (c *cluster) start(s setup) {
	var err error
	c.network, err = network.New(s.members)
	c.Check(err)
	c.Cleanup(func() error {
		c.network.Close()
		return nil
	})
	for i := range s.members {
		c.launch(s, network.Host(i+1))
	}
	for _, m := range c.members {
		c.awaitServing(m)
	}
	c.Retry("find the leader", func(ctx context.Context) error {
		i, err := c.findLeader(ctx)
		c.members[leader], c.members[i] = c.members[i], c.members[leader]
		return err
	})
}

func (c *cluster) awaitServing(m *member) {
	c.Retry("read through "+m.Name, func(ctx context.Context) error {
		_, err := m.admin.Get(ctx, readKey)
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

func (c *cluster) launch(s setup, host network.Host) {
	m := &member{Daemon: describe(s, host), host: host, bytesMax: runawayBytes, down: true}
	volume := filepath.Dir(m.Dir)
	c.Check(os.MkdirAll(volume, 0o700))
	unmount, err := s.host.Mount(volume)
	c.Check(err)
	c.Cleanup(unmount)
	m.Output, err = os.Create(filepath.Join(s.logs, m.Name+".log"))
	c.Check(err)
	c.Cleanup(m.Output.Close)
	m.cgroup, err = machine.NewCPUCgroup(s.row.millicores)
	c.Check(err)
	c.Cleanup(m.cgroup.Remove)
	m.Under = append(m.cgroup.Enter(), c.network.Enter(host)...)
	m.HoldSyncs(m.holdSync)
	prompt := backoff.Config{BaseDelay: 50 * time.Millisecond, Multiplier: 1, MaxDelay: 50 * time.Millisecond}
	m.admin = c.connect([]*member{m},
		grpc.WithConnectParams(grpc.ConnectParams{Backoff: prompt, MinConnectTimeout: callTimeout}))
	c.members = append(c.members, m)
	c.Cleanup(func() error {
		m.kill()
		m.stalled.Store(false)
		return nil
	})
	c.Check(m.start())
}

// connect returns etcd's client with its default settings.
func (c *cluster) connect(members []*member, options ...grpc.DialOption) *clientv3.Client {
	config := clientv3.Config{
		Logger: zap.NewNop(), DialOptions: append(options, grpc.WithContextDialer(c.network.Dial)),
	}
	for _, m := range members {
		config.Endpoints = append(config.Endpoints, m.Client)
	}
	client, err := clientv3.New(config)
	c.Check(err)
	c.CloseAtEnd(client)
	return client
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
func (c *cluster) repair() {
	c.network.Heal()
	for _, m := range c.members {
		m.syncDelay.Store(0)
		m.stalled.Store(false)
		c.Check(m.cgroup.LiftCPULimit())
		if m.down {
			c.Check(m.start())
		} else {
			_ = m.Signal(syscall.SIGCONT) // sample reports a process that has ended
		}
	}
}

// monitor samples the members until the script ends.
func (c *cluster) monitor() {
	for {
		c.Sleep(100 * time.Millisecond)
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
