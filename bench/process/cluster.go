package process

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"sluice/internal/sleep"
)

// Cluster is several daemons, of one kind or of both, that form one cluster on loopback. Its methods are not
// safe for use at once.
type Cluster struct {
	Members []*Daemon // those that are not removed
	// Links stand between the members' peer connections when the cluster was made with faulty links.
	Links *Links
	// AfterChange, if set, is called before a successful start or membership change returns.
	AfterChange func(context.Context)

	dir    string
	extra  []string
	env    []string
	made   int
	secure bool
}

// NewCluster describes a cluster with one member for each program, named m1, m2 and so on. links makes every
// peer connection go through a proxy that can cut it; it needs peer connections without TLS.
func NewCluster(programs []string, dir string, links bool, extra ...string) (*Cluster, error) {
	c := &Cluster{dir: dir, extra: extra}
	if links {
		c.Links = newLinks()
	}
	for _, program := range programs {
		d, err := c.describe(program)
		if err != nil {
			c.Kill()
			return nil, err
		}
		c.Members = append(c.Members, d)
	}
	for _, d := range c.Members {
		d.Others = c.others(d)
	}
	return c, nil
}

func (c *Cluster) describe(program string) (*Daemon, error) {
	c.made++ // a name is used once, also after a removal: the data directory has it too
	name := fmt.Sprint("m", c.made)
	d, err := New(program, filepath.Join(c.dir, name), c.extra...)
	if err != nil {
		return nil, err
	}
	d.Name, d.Env = name, c.env
	if c.secure {
		secure(d)
	}
	if c.Links != nil {
		if d.Advertised, err = c.Links.Front(name, d.Peer); err != nil {
			return nil, err
		}
	}
	return d, nil
}

// SetEnv gives further environment to the processes that are started from now on, also of members to come.
func (c *Cluster) SetEnv(env []string) {
	c.env = env
	for _, d := range c.Members {
		d.Env = env
	}
}

// SecurePeers makes the members speak TLS to each other, with certificates that each makes for itself. It is
// called before Start, on a cluster without links.
func (c *Cluster) SecurePeers() {
	c.secure = true
	for _, d := range c.Members {
		secure(d)
	}
	for _, d := range c.Members {
		d.Others = c.others(d)
	}
}

func secure(d *Daemon) {
	d.Peer = strings.Replace(d.Peer, "http://", "https://", 1)
	d.Extra = append([]string{"--peer-auto-tls"}, d.Extra...)
}

func (c *Cluster) others(self *Daemon) (others []string) {
	for _, d := range c.Members {
		if d != self {
			others = append(others, d.Name+"="+cmp.Or(d.Advertised, d.Peer))
		}
	}
	return others
}

// Start starts all members and returns when each is healthy.
func (c *Cluster) Start(ctx context.Context) error {
	for _, d := range c.Members {
		if err := d.Spawn(); err != nil {
			return err
		}
	}
	return c.Await(ctx)
}

// Await returns when every member is healthy, which needs a leader, or ErrNotReady.
func (c *Cluster) Await(ctx context.Context) error {
	for _, d := range c.Members {
		if err := d.awaitReady(ctx); err != nil {
			return err
		}
	}
	return c.changed(ctx, nil)
}

// changed calls AfterChange unless the change has failed with err, which it returns.
func (c *Cluster) changed(ctx context.Context, err error) error {
	if err == nil && c.AfterChange != nil {
		c.AfterChange(ctx)
	}
	return err
}

// Kill ends all members at once, and the links.
func (c *Cluster) Kill() {
	for _, d := range c.Members {
		d.Kill()
	}
	if c.Links != nil {
		c.Links.Close()
	}
}

// Endpoints are the client URLs of all members.
func (c *Cluster) Endpoints() (urls []string) {
	for _, d := range c.Members {
		urls = append(urls, d.Client)
	}
	return urls
}

// Connect returns a stock client of all members.
func (c *Cluster) Connect() (*clientv3.Client, error) {
	cli, err := clientv3.New(clientv3.Config{
		Endpoints: c.Endpoints(), DialTimeout: 5 * time.Second, Logger: zap.NewNop(), TLS: c.Members[0].TLS,
		MaxCallRecvMsgSize: 1 << 30, MaxCallSendMsgSize: 16 << 20,
	})
	if err != nil {
		return nil, fmt.Errorf("connect to %v: %w", c.Endpoints(), err)
	}
	return cli, nil
}

// ErrNoLeader is returned while no member leads.
var ErrNoLeader = errors.New("no member leads")

// Leader asks the members who leads, and returns that one.
func (c *Cluster) Leader(ctx context.Context) (*Daemon, error) {
	for _, d := range c.Members {
		s, err := d.Status(ctx)
		if err == nil && s.Leader == s.Header.MemberId && s.Leader != 0 {
			return d, nil
		}
	}
	return nil, ErrNoLeader
}

// Status asks the daemon for its status, for at most a second.
func (d *Daemon) Status(ctx context.Context) (*clientv3.StatusResponse, error) {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	cli, err := d.Connect()
	if err != nil {
		return nil, err
	}
	defer cli.Close()
	return cli.Status(ctx, d.Client)
}

// Add adds a member that runs program, as a learner if asked for, and starts it: the others must have a
// leader. It returns when the new member serves; a learner is not promoted.
func (c *Cluster) Add(ctx context.Context, program string, learner bool) (*Daemon, error) {
	d, err := c.Announce(ctx, program, learner)
	if err != nil {
		return d, err
	}
	return d, c.changed(ctx, d.appear(ctx))
}

// Announce adds a member as Add does, and leaves it to the caller to start it.
func (c *Cluster) Announce(ctx context.Context, program string, learner bool) (*Daemon, error) {
	d, err := c.describe(program)
	if err != nil {
		return nil, err
	}
	return d, c.announce(ctx, d, learner)
}

func (c *Cluster) announce(ctx context.Context, d *Daemon, learner bool) error {
	d.Joining = true
	cli, err := c.Connect()
	if err != nil {
		return err
	}
	defer cli.Close()
	add := cli.MemberAdd
	if learner {
		add = cli.MemberAddAsLearner
	}
	url := []string{cmp.Or(d.Advertised, d.Peer)}
	if err := settled(ctx, rpctypes.ErrPeerURLExist, func(ctx context.Context) error {
		_, err := add(ctx, url)
		return err
	}); err != nil {
		return fmt.Errorf("add %s: %w", d.Name, err)
	}
	d.Others = c.others(d)
	c.Members = append(c.Members, d)
	return c.changed(ctx, nil)
}

// appear starts the daemon and returns when it answers a status request: a learner's /health is false for ever.
func (d *Daemon) appear(ctx context.Context) error {
	if err := d.Spawn(); err != nil {
		return err
	}
	address := strings.TrimPrefix(strings.TrimPrefix(d.Client, "https://"), "http://")
	listens := false // a client that comes too early tries again after a second only
	return d.await(ctx, d.Name, time.Minute, 5*time.Millisecond, func(ctx context.Context) bool {
		if !listens {
			conn, err := net.Dial("tcp", address)
			if err != nil {
				return false
			}
			conn.Close()
			listens = true
		}
		_, err := d.Status(ctx)
		return err == nil
	})
}

// Promote makes the learner d a voter as soon as it has caught up.
func (c *Cluster) Promote(ctx context.Context, d *Daemon) error {
	id, err := c.ID(ctx, d)
	if err != nil {
		return err
	}
	cli, err := c.Connect()
	if err != nil {
		return err
	}
	defer cli.Close()
	for {
		if _, err = cli.MemberPromote(ctx, id); err == nil {
			return c.changed(ctx, d.awaitReady(ctx))
		}
		if !sleep.For(ctx, 50*time.Millisecond) {
			return fmt.Errorf("promote %s: %w", d.Name, err)
		}
	}
}

// ID returns d's member id, as the cluster lists it.
func (c *Cluster) ID(ctx context.Context, d *Daemon) (uint64, error) {
	cli, err := c.Connect()
	if err != nil {
		return 0, err
	}
	defer cli.Close()
	list, err := cli.MemberList(ctx)
	if err != nil {
		return 0, fmt.Errorf("list the members: %w", err)
	}
	for _, m := range list.Members {
		if len(m.PeerURLs) > 0 && m.PeerURLs[0] == cmp.Or(d.Advertised, d.Peer) {
			return m.ID, nil
		}
	}
	return 0, fmt.Errorf("%s is no member", d.Name)
}

// Remove takes d out of the cluster and ends its process.
func (c *Cluster) Remove(ctx context.Context, d *Daemon) error {
	id, err := c.ID(ctx, d)
	if err != nil {
		return err
	}
	c.Members = slices.DeleteFunc(slices.Clone(c.Members), func(m *Daemon) bool { return m == d })
	cli, err := c.Connect()
	if err != nil {
		return err
	}
	defer cli.Close()
	if err := settled(ctx, rpctypes.ErrMemberNotFound, func(ctx context.Context) error {
		_, err := cli.MemberRemove(ctx, id)
		return err
	}); err != nil {
		return fmt.Errorf("remove %s: %w", d.Name, err)
	}
	d.Kill()
	return c.changed(ctx, nil)
}

// settled calls change again while the members have not been connected for long enough to allow it, and when
// nothing came of it: the reference's raft drops a change that is proposed while the leader has one to apply, and
// its caller waits in vain. done is the answer to a change that was made after all.
func settled(ctx context.Context, done error, change func(ctx context.Context) error) error {
	for again := false; ; again = true {
		try, cancel := context.WithTimeout(ctx, 8*time.Second)
		err := change(try)
		late := try.Err() != nil
		cancel()
		switch {
		case again && errors.Is(err, done):
			return nil
		case !errors.Is(err, rpctypes.ErrUnhealthy) && !late:
			return err
		}
		if !sleep.For(ctx, 200*time.Millisecond) {
			return err
		}
	}
}

// Replace removes d, whose process may be dead, and adds a member that runs program in its place: first as a
// learner, at the same client URL but with a new name, id, peer URL and data directory. It returns the new
// member once it is a voter and healthy.
func (c *Cluster) Replace(ctx context.Context, d *Daemon, program string) (*Daemon, error) {
	if err := c.Remove(ctx, d); err != nil {
		return nil, err
	}
	n, err := c.describe(program)
	if err != nil {
		return nil, err
	}
	n.Client, n.TLS = d.Client, d.TLS
	if err := c.announce(ctx, n, true); err != nil {
		return nil, err
	}
	if err := n.appear(ctx); err != nil {
		return nil, err
	}
	return n, c.Promote(ctx, n)
}
