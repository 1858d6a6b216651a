package scenarios

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest"
	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"

	"sluice/runtime"
	"sluice/runtime/workers/leadership"
	"sluice/server/rpc"
	"sluice/stages/apply/members"
	"sluice/tests/testkit/simnet"
)

// member is one place in the cluster, whoever fills it: a process that may be dead, and its disk.
type member struct {
	name string
	at   string // the address that clients dial: a replacement keeps that of the member it replaces
	cfg  runtime.Config
	disk *disk

	snapshots atomic.Int64 // received from leaders

	mu      sync.Mutex // guards running: the faults, and who dials or asks
	running *process
}

// process is a running member and its services.
type process struct {
	*runtime.Member
	server *rpc.Server
	served chan error
	cancel context.CancelFunc
}

// cluster is all members, and the network between them.
type cluster struct {
	t    *testing.T
	dir  string
	net  *simnet.Net
	plan plan

	mu      sync.Mutex // guards members: the faults, and who dials or asks
	members []*member
	made    int
	err     error // the first failure; owned by the faults' goroutine
}

// fail keeps the first failure: the run ends, and all is stopped in order.
func (c *cluster) fail(format string, args ...any) {
	if c.err == nil {
		c.err = fmt.Errorf(format, args...)
	}
}

func newCluster(t *testing.T, dir string, p plan) *cluster {
	c := &cluster{t: t, dir: dir, plan: p, net: simnet.New(p.seed, p.queue)}
	c.net.Set(p.faults)
	var initial []string
	for i := range p.members {
		initial = append(initial, fmt.Sprintf("m%d=%s", i+1, peerURL(i+1)))
	}
	for range p.members {
		c.add(strings.Join(initial, ","), true)
	}
	return c
}

func peerURL(n int) string { return fmt.Sprintf("http://127.0.0.1:%d", 1000+n) }

// add makes a member that does not run yet.
func (c *cluster) add(initial string, founding bool) *member {
	c.made++
	m := &member{name: fmt.Sprint("m", c.made), at: fmt.Sprint("m", c.made), disk: newDisk()}
	logger := zap.NewNop()
	if testing.Verbose() {
		logger = zaptest.NewLogger(c.t).Named(m.name)
	}
	m.cfg = runtime.Config{
		Name: m.name, DataDir: filepath.Join(c.dir, m.name), InitialCluster: initial, InitialClusterToken: "etcd-cluster",
		NewCluster: founding, AdvertisePeerURLs: []string{peerURL(c.made)},
		AdvertiseClientURLs: []string{"http://" + m.name + ":2379"},
		Heartbeat:           100 * time.Millisecond, Election: time.Second, PreVote: true,
		SnapshotCount: c.plan.snapshotCount, CatchUpEntries: c.plan.catchUp, WALsMax: 5, SnapshotsMax: 5, LearnersMax: 1,
		RequestBytesMax: 1572864, Version: members.Version{Major: 3, Minor: 7, Patch: 3}, TokenTTL: time.Minute,
		DiskStallMax: c.plan.stallMax,
		SegmentBytes: c.plan.segment, LogBytes: c.plan.logBytes, MappingBytes: 16 << 20, UnreadViews: 1,
		UnsyncedBytes: c.plan.unsynced, Mailboxes: c.plan.boxes, Disk: m.disk, Logger: logger, Neighbours: neighbours{c, m},
		Network: func(n runtime.NetworkConfig) (runtime.Network, error) {
			return c.net.Join(n.MemberID, n.Inbox, n.Images, countedDatabases{n.Databases, &m.snapshots}).Answer(n.Answers), nil
		},
	}
	c.mu.Lock()
	c.members = append(c.members, m)
	c.mu.Unlock()
	return m
}

// start runs a member; it does not wait until it is ready.
func (c *cluster) start(m *member) {
	if err := c.try(m); err != nil {
		c.fail("start %s: %w", m.name, err)
	}
}

func (c *cluster) try(m *member) error {
	r, err := runtime.New(context.Background(), m.cfg)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(context.Background())
	p := &process{Member: r, cancel: cancel, served: make(chan error, 1)}
	r.Start(ctx)
	p.server = rpc.New(rpc.Config{
		ServerVersion: "3.7.3", BcryptCost: 4, LearnersMax: 1, StrictReconfig: true, Logger: zap.NewNop(),
		Tracer: m.cfg.Tracer, Metrics: m.cfg.Metrics, Transport: c.plan.transport,
	}, r)
	go func() { p.served <- p.server.Serve(context.Background(), nil, http.NotFoundHandler()) }()
	m.mu.Lock()
	m.running = p
	m.mu.Unlock()
	return nil
}

func (m *member) take() *process {
	m.mu.Lock()
	defer m.mu.Unlock()
	p := m.running
	m.running = nil
	return p
}

func (m *member) process() *process {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.running
}

// kill ends a member at once. noticed says that its address refuses connections from now on, as that of a process
// that died does; else it is silent, as a host that lost its power.
func (c *cluster) kill(m *member, noticed bool) {
	p := m.take()
	if p == nil {
		return
	}
	if noticed {
		c.net.Crash(p.MemberID())
	}
	p.cancel()
	gone, cancel := context.WithCancel(context.Background())
	cancel()
	p.server.Shutdown(gone)
	<-p.served
	if err := p.Stop(context.Background()); err != nil && !errors.Is(err, context.Canceled) {
		c.fail("%s failed: %w", m.name, err)
	}
	m.disk.kill()
}

// stop ends a member in order.
func (c *cluster) stop(m *member) {
	p := m.take()
	if p == nil {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	p.server.Shutdown(ctx)
	cancel()
	<-p.served
	ctx, cancel = context.WithTimeout(context.Background(), 20*time.Second)
	if err := p.Stop(ctx); err != nil && ctx.Err() == nil && !errors.Is(err, leadership.ErrRemoved) {
		c.fail("stop %s: %w", m.name, err)
	}
	cancel()
	p.cancel()
	m.disk.kill()
}

func (c *cluster) all() []*member {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Clone(c.members)
}

// up starts everybody that is down and waits until all are ready.
func (c *cluster) up() {
	for _, m := range c.all() {
		if m.process() == nil {
			c.start(m)
		}
	}
	for _, m := range c.all() {
		p := m.process()
		if p == nil {
			return // it did not start
		}
		select {
		case <-p.Ready():
		case <-p.Done():
			c.fail("%s stopped: %w", m.name, p.Stop(context.Background()))
			return
		case <-time.After(2 * time.Minute):
			c.fail("%s is not ready after 2 minutes", m.name)
			return
		}
	}
}

// dead is how many members do not run.
func (c *cluster) dead() (n int) {
	for _, m := range c.all() {
		if m.process() == nil {
			n++
		}
	}
	return n
}

func (c *cluster) close() {
	for _, m := range c.all() {
		c.stop(m)
	}
}

// leader is who leads as far as is known, anybody else if nobody does.
func (c *cluster) leader() *member {
	all := c.all()
	for _, m := range all {
		if p := m.process(); p != nil && p.Leader() == p.MemberID() {
			return m
		}
	}
	return all[0]
}

// dial connects to the member at an address; one that is down refuses.
func (c *cluster) dial(ctx context.Context, address string) (net.Conn, error) {
	name, _, _ := strings.Cut(address, ":")
	for _, m := range c.all() {
		if p := m.process(); p != nil && m.at == name {
			return p.server.DialMemory(ctx)
		}
	}
	return nil, fmt.Errorf("%s refuses", address)
}

// client is a stock client of some members.
func (c *cluster) client(list ...*member) *clientv3.Client {
	c.t.Helper()
	var endpoints []string
	for _, m := range list {
		endpoints = append(endpoints, "http://"+m.at+":2379")
	}
	cli, err := clientv3.New(clientv3.Config{
		Endpoints: endpoints, Logger: zap.NewNop(), DialOptions: []grpc.DialOption{
			grpc.WithContextDialer(c.dial),
			// Members are down for seconds: the default backoff would leave a client away for a minute.
			grpc.WithConnectParams(grpc.ConnectParams{MinConnectTimeout: time.Second, Backoff: backoff.Config{
				BaseDelay: 100 * time.Millisecond, Multiplier: 1.5, Jitter: 0.2, MaxDelay: time.Second,
			}}),
		},
	})
	if err != nil {
		c.t.Fatal(err)
	}
	return cli
}

// replace takes a member out for ever and adds a new one: a learner that is promoted once it has caught up.
func (c *cluster) replace(m *member) error {
	if m.process() == nil {
		return c.err
	}
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Minute)
	defer cancel()
	id := m.process().MemberID()
	c.kill(m, true)
	c.mu.Lock()
	c.members = slices.DeleteFunc(c.members, func(x *member) bool { return x == m })
	c.mu.Unlock()
	rest := c.all()
	cli := c.client(rest...)
	defer cli.Close()
	if err := settled(ctx, func(ctx context.Context) error {
		_, err := cli.MemberRemove(ctx, id)
		if errors.Is(err, rpctypes.ErrMemberNotFound) {
			return nil // an earlier try has done it
		}
		return err
	}); err != nil {
		return fmt.Errorf("remove %s: %w", m.name, err)
	}
	if err := os.RemoveAll(m.cfg.DataDir); err != nil {
		return err
	}
	url := peerURL(c.made + 1)
	added, err := addLearner(ctx, cli, url)
	if err != nil {
		return fmt.Errorf("add a learner: %w", err)
	}
	initial := fmt.Sprintf("m%d=%s", c.made+1, url)
	for _, x := range rest {
		initial += fmt.Sprintf(",%s=%s", x.name, x.cfg.AdvertisePeerURLs[0])
	}
	learner := c.add(initial, false)
	learner.at = m.at
	// Whom the learner asks may not have applied its addition yet.
	if err := eventually(ctx, func() error { return c.try(learner) }); err != nil {
		return fmt.Errorf("start the learner: %w", err)
	}
	if err := settled(ctx, func(ctx context.Context) error {
		_, err := cli.MemberPromote(ctx, added)
		if errors.Is(err, rpctypes.ErrMemberNotLearner) {
			return nil // an earlier try has done it
		}
		return err
	}); err != nil {
		return fmt.Errorf("promote the learner: %w", err)
	}
	return nil
}

// addLearner adds a learner with the URL and returns its id.
func addLearner(ctx context.Context, cli *clientv3.Client, url string) (id uint64, err error) {
	err = settled(ctx, func(ctx context.Context) error {
		r, err := cli.MemberAddAsLearner(ctx, []string{url})
		if err == nil {
			id = r.Member.ID
			return nil
		}
		if !errors.Is(err, rpctypes.ErrPeerURLExist) {
			return err
		}
		list, err := cli.MemberList(ctx) // an earlier try has done it
		if err != nil {
			return err
		}
		for _, x := range list.Members {
			if slices.Contains(x.PeerURLs, url) {
				id = x.ID
				return nil
			}
		}
		return errors.New("the URL exists, and no member has it")
	})
	return id, err
}

// settled calls f until it succeeds or ctx ends. No try waits for long: a change of the membership that is lost on its
// way to the leader, as the network does, is waited for until the client gives up.
func settled(ctx context.Context, f func(ctx context.Context) error) error {
	return eventually(ctx, func() error {
		ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
		defer cancel()
		return f(ctx)
	})
}

// eventually calls f until it succeeds or ctx ends.
func eventually(ctx context.Context, f func() error) error {
	for {
		err := f()
		if err == nil {
			return nil
		}
		select {
		case <-ctx.Done():
			return err
		case <-time.After(100 * time.Millisecond):
		}
	}
}
