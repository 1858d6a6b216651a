//go:build integration || long

package conformance

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	clientv3 "go.etcd.io/etcd/client/v3"

	"sluice/bench/process"
	"sluice/tests/testkit"
)

// Cases of tests/CASES.md that need several members: watch, lease, disk and kv. Membership is in
// cases_membership_test.go; what takes minutes is in runtime, in virtual time.

// group is a running cluster of Sluice with a client of each member.
type group struct {
	*process.Cluster
	t   *testing.T
	ctx context.Context // bounds the whole test

	root string // the password of root, once authentication is on

	entries sync.Map // by member: where its clients connect, see entry
}

func form(t *testing.T, members int, links bool, flags ...string) *group {
	t.Helper()
	return formFor(t, 2*time.Minute, members, links, flags...)
}

// formFor is form, for a test that lasts.
func formFor(t *testing.T, limit time.Duration, members int, links bool, flags ...string) *group {
	t.Helper()
	own := testkit.Sluice(t)
	programs := make([]string, members)
	for i := range programs {
		programs[i] = own
	}
	c := describe(t, programs, links, flags...)
	g := &group{Cluster: c, t: t, ctx: within(t, limit)}
	if err := c.Start(g.ctx); err != nil {
		t.Fatal(err)
	}
	for _, d := range c.Members {
		if links {
			c.Links.Name(g.id(d), d.Name)
		}
	}
	return g
}

// client is a client of d alone, who may do everything.
func (g *group) client(d *process.Daemon) *clientv3.Client {
	g.t.Helper()
	front, ok := g.entries.Load(d)
	if !ok {
		front, _ = g.entries.LoadOrStore(d, entry(g.t, d))
	}
	d = front.(*process.Daemon)
	if g.root != "" {
		return login(g.t, d, "root", g.root)
	}
	return connect(g.t, d)
}

func (g *group) id(d *process.Daemon) uint64 {
	g.t.Helper()
	id, err := g.ID(g.ctx, d)
	if err != nil {
		g.t.Fatal(err)
	}
	return id
}

// leader waits for one.
func (g *group) leader() *process.Daemon {
	g.t.Helper()
	var leader *process.Daemon
	g.until("a leader", func() (err error) {
		leader, err = g.Leader(g.ctx)
		return err
	})
	return leader
}

// follower is a member that does not lead.
func (g *group) follower() *process.Daemon {
	g.t.Helper()
	leader := g.leader()
	for _, d := range g.Members {
		if d != leader {
			return d
		}
	}
	g.t.Fatal("nobody follows")
	return nil
}

// until calls f until it succeeds, or the test's time is over.
func (g *group) until(what string, f func() error) {
	g.t.Helper()
	for {
		err := f()
		if err == nil {
			return
		}
		select {
		case <-g.ctx.Done():
			g.t.Fatalf("%s: %v", what, err)
		case <-time.After(20 * time.Millisecond):
		}
	}
}

func (g *group) puts(c *clientv3.Client, key string, n int) {
	g.t.Helper()
	for i := range n {
		if _, err := c.Put(g.ctx, key, fmt.Sprint(i)); err != nil {
			g.t.Fatalf("put %d of %s: %v", i, key, err)
		}
	}
}

func (g *group) start(d *process.Daemon) {
	g.t.Helper()
	if err := d.Start(g.ctx); err != nil {
		g.t.Fatal(err)
	}
}

// restart kills all members and starts them again.
func (g *group) restart() {
	g.t.Helper()
	for _, d := range g.Members {
		d.Kill()
	}
	for _, d := range g.Members {
		if err := d.Spawn(); err != nil {
			g.t.Fatal(err)
		}
	}
	if err := g.Await(g.ctx); err != nil {
		g.t.Fatal(err)
	}
}

// metric is the value of a metric at d, over all labels.
func (g *group) metric(d *process.Daemon, name string) float64 {
	g.t.Helper()
	readings, err := d.Scrape(g.ctx)
	if err != nil {
		g.t.Fatal(err)
	}
	sum := 0.0
	for series, value := range readings {
		if of, _, _ := strings.Cut(series, "{"); of == name {
			sum += value
		}
	}
	return sum
}

const snapshotsReceived = "etcd_network_snapshot_receive_success"

// snapshotFlags make the log short.
func snapshotFlags() []string {
	return []string{"--snapshot-count=20", "--snapshot-catchup-entries=10"}
}

// awayPuts is how many puts a member misses: the log is cut every hundred entries, and keeps ten.
const awayPuts = 150

// freezeBeyondTheLog freezes d for so many puts that it can only be helped by a snapshot.
func (g *group) freezeBeyondTheLog(d *process.Daemon, key, value string) {
	g.t.Helper()
	g.freeze(d, func(c *clientv3.Client) {
		for i := range awayPuts {
			if _, err := c.Put(g.ctx, key, value); err != nil {
				g.t.Fatalf("put %d of %s: %v", i, key, err)
			}
		}
	})
}

// freeze freezes d, its connections cut, while meanwhile uses another member, and returns when d answers again. What
// the connections held is lost: it would bring d nearer.
func (g *group) freeze(d *process.Daemon, meanwhile func(c *clientv3.Client)) {
	g.t.Helper()
	g.Links.Isolate(d.Name)
	if err := d.Signal(syscall.SIGSTOP); err != nil {
		g.t.Fatal(err)
	}
	c := g.client(g.other(d))
	g.until("a leader of the rest", func() error {
		_, err := c.Get(g.ctx, "k")
		return err
	})
	meanwhile(c)
	if err := d.Signal(syscall.SIGCONT); err != nil {
		g.t.Fatal(err)
	}
	g.Links.Break()
	g.Links.Heal()
	back := g.client(d)
	g.until("the member answers again", func() error {
		_, err := back.Get(g.ctx, "k")
		return err
	})
}

// snapshotted wants d to have been sent a snapshot: the first time that it is frozen beyond the log, it needs one.
// Later the leader may keep more, for the sake of the one that it has sent.
func (g *group) snapshotted(d *process.Daemon) {
	g.t.Helper()
	if g.metric(d, snapshotsReceived) == 0 {
		g.t.Errorf("%s has caught up with %d puts without a snapshot", d.Name, awayPuts)
	}
}

// other is a member that is not d.
func (g *group) other(d *process.Daemon) *process.Daemon {
	for _, m := range g.Members {
		if m != d {
			return m
		}
	}
	panic("a cluster of one")
}

// A member that is brought up by a snapshot shows its watchers what the others saw: no revision twice, none left
// out, none after a later one. So it is for one that waits for revisions to come.
func TestBC26(t *testing.T) {
	t.Parallel()
	g := form(t, 3, true, snapshotFlags()...)
	d := g.follower()
	c := g.client(d)
	first, err := c.Get(g.ctx, "k")
	if err != nil {
		t.Fatal(err)
	}
	from := first.Header.Revision + 1
	all := c.Watch(g.ctx, "", clientv3.WithPrefix(), clientv3.WithRev(from))
	ahead := c.Watch(g.ctx, "", clientv3.WithPrefix(), clientv3.WithRev(from+100))
	elsewhere := g.client(g.other(d)).Watch(g.ctx, "", clientv3.WithPrefix(), clientv3.WithRev(from))
	g.puts(c, "k", 30)
	g.freezeBeyondTheLog(d, "k", "away")
	g.snapshotted(d)
	g.puts(c, "k", 20)
	last, err := c.Get(g.ctx, "k")
	if err != nil {
		t.Fatal(err)
	}
	if n := last.Header.Revision - first.Header.Revision; n != 30+awayPuts+20 {
		t.Errorf("%d revisions", n)
	}
	want := inOrder(g, "on another member", elsewhere, from, last.Header.Revision)
	for what, got := range map[string][]string{
		"from the first":          inOrder(g, "from the first", all, from, last.Header.Revision),
		"from a revision to come": inOrder(g, "from a revision to come", ahead, from+100, last.Header.Revision),
	} {
		if !slices.Equal(got, want[len(want)-len(got):]) {
			t.Errorf("%s: %v, and on another member %v", what, got, want)
		}
	}
}

// inOrder wants one event for each revision from the first to the last, and returns their keys and values.
func inOrder(g *group, what string, w clientv3.WatchChan, next, last int64) (seen []string) {
	g.t.Helper()
	for next <= last {
		select {
		case r, ok := <-w:
			if !ok || r.Err() != nil {
				g.t.Fatalf("%s: the watch ends at revision %d: %v", what, next, r.Err())
			}
			for _, ev := range r.Events {
				if ev.Kv.ModRevision != next {
					g.t.Fatalf("%s: revision %d, want %d", what, ev.Kv.ModRevision, next)
				}
				seen = append(seen, fmt.Sprintf("%s=%s", ev.Kv.Key, ev.Kv.Value))
				next++
			}
		case <-g.ctx.Done():
			g.t.Fatalf("%s: revision %d does not come", what, next)
		}
	}
	return seen
}

// race calls f for each of many lease ids, a thousand with -rounds 20, for some of them at a time.
func race(f func(id int64)) {
	const racers = 10
	leases := 50 * int64(*roundsFlag)
	var all sync.WaitGroup
	for first := range int64(racers) {
		all.Go(func() {
			for id := first + 1; id <= leases; id += racers {
				f(id)
			}
		})
	}
	all.Wait()
}

// A lease that was acknowledged is renewed through whatever member, at once.
func TestBC34Cluster(t *testing.T) {
	t.Parallel()
	g := form(t, 3, false)
	granting := g.client(g.follower())
	renewing := make([]*clientv3.Client, 0, 3)
	for _, d := range g.Members {
		renewing = append(renewing, g.client(d))
	}
	race(func(id int64) {
		r, err := pb.NewLeaseClient(granting.ActiveConnection()).LeaseGrant(g.ctx, &pb.LeaseGrantRequest{ID: id, TTL: 60})
		if err != nil {
			t.Error(err)
			return
		}
		var all sync.WaitGroup
		for i, c := range renewing {
			all.Go(func() {
				if k, err := c.KeepAliveOnce(g.ctx, clientv3.LeaseID(id)); err != nil || k.TTL != r.TTL {
					t.Errorf("renewal of %d through member %d: %v %v", id, i, k, err)
				}
			})
		}
		all.Wait()
	})
}

// Whatever happens to leaders, the rest of a lease is a time between -1 and what was granted, and two election
// timeouts; it is never absurd, and an error is one that can be tried again.
func TestBC36Cluster(t *testing.T) {
	t.Parallel()
	g := form(t, 3, false)
	const ttl, extra = 100, 2
	if _, err := pb.NewLeaseClient(g.client(g.leader()).ActiveConnection()).LeaseGrant(g.ctx,
		&pb.LeaseGrantRequest{ID: 7, TTL: ttl}); err != nil {
		t.Fatal(err)
	}
	asking, stop := context.WithCancel(g.ctx)
	var all sync.WaitGroup
	var answers atomic.Int64
	for _, d := range g.Members {
		c := g.client(d)
		all.Go(func() {
			for asking.Err() == nil {
				r, err := c.TimeToLive(asking, 7)
				if err != nil {
					continue // a member that is dead, or a leader that is not there yet
				}
				answers.Add(1)
				if r.GrantedTTL != ttl || r.TTL > ttl+extra || r.TTL < ttl-90 {
					t.Errorf("%s says %d of %d seconds", d.Name, r.TTL, r.GrantedTTL)
				}
			}
		})
	}
	for range 10 {
		target := g.follower()
		if _, err := g.client(g.leader()).MoveLeader(g.ctx, g.id(target)); err != nil {
			t.Errorf("move the leader: %v", err)
		}
	}
	dead := g.leader()
	dead.Kill()
	g.start(dead)
	g.restart()
	before := answers.Load()
	g.until("answers after the restart", func() error {
		if answers.Load() < before+10 {
			return errors.New("none yet")
		}
		return nil
	})
	stop()
	all.Wait()
}

// Once a revocation is acknowledged, every renewal says that the lease is gone, whatever was under way.
func TestBC42Cluster(t *testing.T) {
	t.Parallel()
	g := form(t, 3, false)
	leases := make([]pb.LeaseClient, 0, 3)
	for _, d := range g.Members {
		leases = append(leases, pb.NewLeaseClient(g.client(d).ActiveConnection()))
	}
	renew := func(c pb.LeaseClient, id int64) (int64, error) {
		ctx, cancel := context.WithCancel(g.ctx)
		defer cancel()
		s, err := c.LeaseKeepAlive(ctx)
		if err != nil {
			return 0, err
		}
		if err := s.Send(&pb.LeaseKeepAliveRequest{ID: id}); err != nil {
			return 0, err
		}
		r, err := s.Recv()
		return r.GetTTL(), err
	}
	race(func(id int64) {
		if _, err := leases[0].LeaseGrant(g.ctx, &pb.LeaseGrantRequest{ID: id, TTL: 60}); err != nil {
			t.Error(err)
			return
		}
		var all sync.WaitGroup
		for _, c := range leases[1:] {
			all.Go(func() {
				if ttl, err := renew(c, id); err != nil || ttl != 0 && ttl != 60 {
					t.Errorf("renewal of %d beside its end: %d %v", id, ttl, err)
				}
			})
		}
		if _, err := leases[0].LeaseRevoke(g.ctx, &pb.LeaseRevokeRequest{ID: id}); err != nil {
			t.Errorf("end of %d: %v", id, err)
		}
		for i, c := range leases {
			if ttl, err := renew(c, id); err != nil || ttl != 0 {
				t.Errorf("renewal of %d after its end through member %d: %d %v", id, i, ttl, err)
			}
		}
		all.Wait()
	})
}

// A member that defragments all the time takes a snapshot, and holds what the others hold.
func TestBC68(t *testing.T) {
	t.Parallel()
	g := form(t, 3, true, snapshotFlags()...)
	d := g.follower()
	c, others := g.client(d), g.client(g.other(d))
	running, stop := context.WithCancel(g.ctx)
	defer stop()
	var all sync.WaitGroup
	var defrags, puts atomic.Int64
	all.Go(func() {
		for running.Err() == nil {
			_, err := c.Defragment(running, d.Client)
			if err == nil || running.Err() != nil || strings.Contains(err.Error(), "replaced during defragmentation") {
				defrags.Add(1) // the last is an answer: what was being copied is not the member's any more
				continue
			}
			t.Errorf("defragmentation: %v", err)
			return
		}
	})
	all.Go(func() {
		for ; running.Err() == nil; puts.Add(1) {
			if _, err := others.Put(running, "on", fmt.Sprint(puts.Load())); err != nil && running.Err() == nil {
				t.Errorf("put %d beside: %v", puts.Load(), err)
				return
			}
		}
	})
	for round := range 2 {
		g.freezeBeyondTheLog(d, fmt.Sprint("k", round), strings.Repeat("v", 20<<10))
	}
	g.snapshotted(d)
	stop()
	all.Wait()
	if defrags.Load() < 3 || puts.Load() < awayPuts {
		t.Errorf("%d defragmentations and %d puts: this test tests nothing", defrags.Load(), puts.Load())
	}
	sameHashes(g.ctx, t, g.Cluster)
}

// Members at random are frozen and thawed while a register grows: no read shows less than what was acknowledged before
// the read began, whichever member answers. The recipe's ten minutes, of freezes from half a second to five, are
// -rounds 150.
func TestBC69(t *testing.T) {
	t.Parallel()
	freezes := *roundsFlag * 3 / 2
	least, most := 500*time.Millisecond, min(5*time.Second, time.Duration(*roundsFlag)*400*time.Millisecond)
	g := formFor(t, 2*time.Minute+time.Duration(freezes)*2*most, 3, false)
	rng := rand.New(rand.NewPCG(seed(t), 69))
	var acknowledged, reads, writes atomic.Int64
	running, stop := context.WithCancel(g.ctx)
	var all sync.WaitGroup
	all.Go(func() { // one writer at a time can be asked what it had acknowledged
		cli, err := g.Connect()
		if err != nil {
			t.Error(err)
			return
		}
		defer cli.Close()
		for running.Err() == nil {
			if next, err := increment(running, cli); err == nil {
				acknowledged.Store(next)
				writes.Add(1)
			}
		}
	})
	for _, d := range g.Members {
		c := g.client(d)
		all.Go(func() {
			for running.Err() == nil {
				floor := acknowledged.Load()
				ctx, cancel := context.WithTimeout(running, 2*time.Second)
				r, err := c.Get(ctx, "register")
				cancel()
				if err != nil || len(r.Kvs) == 0 {
					continue
				}
				reads.Add(1)
				if got := register(r.Kvs); got < floor {
					t.Errorf("%s shows %d after %d was acknowledged", d.Name, got, floor)
				}
			}
		})
	}
	for i := range freezes {
		d := g.Members[rng.IntN(len(g.Members))]
		if i%2 == 0 { // the leader more often than the others
			d = g.leader()
		}
		if err := d.Signal(syscall.SIGSTOP); err != nil {
			t.Error(err)
		}
		// The fault lasts, shorter and longer than an election.
		time.Sleep(least + time.Duration(rng.Int64N(max(1, int64(most-least)))))
		if err := d.Signal(syscall.SIGCONT); err != nil {
			t.Error(err)
		}
		before := writes.Load()
		g.until("writes go on", func() error {
			if writes.Load() < before+5 {
				return errors.New("none")
			}
			return nil
		})
	}
	stop()
	all.Wait()
	if reads.Load() < 100 {
		t.Errorf("%d reads: this test tests nothing", reads.Load())
	}
}

func register(kvs []*mvccpb.KeyValue) int64 {
	if len(kvs) == 0 {
		return 0
	}
	n, err := strconv.ParseInt(string(kvs[0].Value), 10, 64)
	if err != nil {
		return -1
	}
	return n
}

// increment adds one to the register by compare-and-set, and returns what it then is.
func increment(ctx context.Context, c *clientv3.Client) (int64, error) {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	r, err := c.Get(ctx, "register")
	if err != nil {
		return 0, err
	}
	next, rev := register(r.Kvs)+1, int64(0)
	if len(r.Kvs) > 0 {
		rev = r.Kvs[0].ModRevision
	}
	x, err := c.Txn(ctx).If(clientv3.Compare(clientv3.ModRevision("register"), "=", rev)).
		Then(clientv3.OpPut("register", fmt.Sprint(next))).Commit()
	if err == nil && !x.Succeeded {
		err = errors.New("an earlier write came to its end")
	}
	return next, err
}
