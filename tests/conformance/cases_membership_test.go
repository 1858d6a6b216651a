package conformance

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"

	"sluice/bench/process"
	"sluice/tests/testkit"
	"sluice/tests/testkit/longtest"
	"sluice/tests/testkit/need"
)

// loose lets members be changed before they have been connected for long.
const loose = "--strict-reconfig-check=false"

// nobody is a peer URL that nobody listens at.
func nobody(t *testing.T) string {
	t.Helper()
	return testkit.Member(t, testkit.Sluice(t)).Peer
}

// members lists the members, as name/L for learners and name for voters; what has not started has no name.
func (g *group) members(c *clientv3.Client) (names []string) {
	g.t.Helper()
	list, err := c.MemberList(g.ctx)
	if err != nil {
		g.t.Fatal(err)
	}
	for _, m := range list.Members {
		name := m.Name
		if m.IsLearner {
			name += "/L"
		}
		names = append(names, name)
	}
	return names
}

// connected waits until d has been connected for as long as a change of members asks for.
func (g *group) connected(d *process.Daemon) {
	g.t.Helper()
	c := g.client(d)
	g.until("a change is allowed", func() error {
		r, err := c.MemberAddAsLearner(g.ctx, []string{nobody(g.t)})
		if err != nil {
			return err
		}
		_, err = c.MemberRemove(g.ctx, r.Member.ID)
		return err
	})
}

// A learner is promoted once it is in sync, not before, through whatever member, by those who may; it stays a voter.
// The recipe's gigabyte is -rounds 100.
func TestBC54(t *testing.T) {
	longtest.Only(t)
	t.Parallel()
	g := formFor(t, 2*time.Minute+time.Duration(*roundsFlag)*4*time.Second, 3, false, loose)
	voter := g.follower()
	c := g.client(voter)
	large := strings.Repeat("v", 1<<20)
	for i := range 10 * *roundsFlag {
		if _, err := c.Put(g.ctx, fmt.Sprint("large/", i), large); err != nil {
			t.Fatal(err)
		}
	}
	learner, err := g.Announce(g.ctx, testkit.Sluice(t), true)
	if err != nil {
		t.Fatal(err)
	}
	id := g.id(learner)
	voters := g.Members[:3]
	for _, d := range voters {
		_, err := g.client(d).MemberPromote(g.ctx, id)
		refused(t, "a learner that never started, through "+d.Name, err, codes.FailedPrecondition, "in sync with leader")
	}
	enableAuth(g.ctx, t, c)
	root := login(t, voter, "root", "r")
	_, err = c.MemberPromote(g.ctx, id)
	refused(t, "without a user", err, codes.InvalidArgument, "user name is empty")
	if err := learner.Spawn(); err != nil {
		t.Fatal(err)
	}
	asked, refusals := uint64(0), 0
	g.until("the learner is promoted", func() error {
		s, err := root.Status(g.ctx, voter.Client) // the leader has as much, or more
		if err != nil {
			return err
		}
		asked = s.RaftIndex
		_, err = root.MemberPromote(g.ctx, id)
		if err != nil && !strings.Contains(err.Error(), "in sync with leader") {
			t.Fatalf("the learner is refused: %v", err)
		}
		if err != nil {
			refusals++
		}
		return err
	})
	// In sync is nine tenths of the leader's log: a learner without that had no claim.
	g.until("the new voter shows what it has", func() error {
		s, err := root.Status(g.ctx, learner.Client)
		if err == nil && s.RaftIndex < asked*9/10 {
			t.Errorf("promoted at index %d of %d", s.RaftIndex, asked)
		}
		return err
	})
	t.Logf("promoted after %d refusals", refusals)
	g.restart()
	if s, err := root.Status(g.ctx, learner.Client); err != nil || s.IsLearner {
		t.Errorf("after a restart: %v %v", s, err)
	}
}

// A member can be added while a quorum of the cluster that comes of it is healthy, else it is refused. A single node
// that would lose its quorum is asked to force it, if it guards itself.
func TestBC55(t *testing.T) {
	longtest.Only(t)
	t.Parallel()
	four, three := form(t, 4, false), form(t, 3, false)
	single := serve(t, "--guard-member-add")
	c := single.c
	_, err := c.MemberAdd(four.ctx, []string{nobody(t)})
	if err == nil || !strings.Contains(err.Error(), "learner") {
		t.Errorf("a voter that takes a single node's quorum: %v", err)
	}
	forced := metadata.AppendToOutgoingContext(four.ctx, "sluice-force", "true")
	if _, err := c.MemberAdd(forced, []string{nobody(t)}); err != nil {
		t.Errorf("forced: %v", err)
	}

	alive := four.leader()
	four.connected(alive)
	for _, d := range four.Members {
		if d != alive {
			d.Kill()
			break
		}
	}
	through := four.client(alive)
	four.until("four voters with one down take a fifth", func() error {
		_, err := through.MemberAdd(four.ctx, []string{nobody(t)})
		return err
	})
	alive = three.leader()
	three.connected(alive)
	for _, d := range three.Members {
		if d != alive {
			d.Kill()
			break
		}
	}
	through = three.client(alive)
	three.until("the dead member is missed", func() error {
		metrics, err := alive.Scrape(three.ctx)
		active := 0.0
		for name, value := range metrics {
			if strings.HasPrefix(name, "etcd_network_active_peers") {
				active += value
			}
		}
		if err == nil && active != 1 {
			err = fmt.Errorf("%v active peers", active)
		}
		return err
	})
	three.until("a fourth voter is refused", func() error {
		r, err := through.MemberAdd(three.ctx, []string{nobody(t)})
		if err == nil {
			t.Fatalf("three voters with one down took a fourth: %v", r.Members)
		}
		if !strings.Contains(err.Error(), "unhealthy cluster") {
			return err
		}
		return nil
	})
	if n := len(three.members(through)); n != 3 {
		t.Errorf("%d members after a refusal", n)
	}
}

// Wrong calls are refused by name, through every member, and change nothing.
func TestBC56(t *testing.T) {
	t.Parallel()
	g := form(t, 3, false, loose)
	leader := g.leader()
	learner, err := g.client(leader).MemberAddAsLearner(g.ctx, []string{nobody(t)})
	if err != nil {
		t.Fatal(err)
	}
	before := g.members(g.client(leader))
	for _, d := range g.Members {
		c := g.client(d)
		_, err := c.MemberAdd(g.ctx, []string{leader.Peer})
		refused(t, "a URL that is taken", err, codes.FailedPrecondition, "Peer URLs already exists")
		_, err = c.MemberUpdate(g.ctx, g.id(leader), []string{g.follower().Peer})
		refused(t, "a URL that is taken", err, codes.FailedPrecondition, "Peer URLs already exists")
		_, err = c.MemberRemove(g.ctx, 4711)
		refused(t, "nobody's removal", err, codes.NotFound, "member not found")
		_, err = c.MemberUpdate(g.ctx, 4711, []string{nobody(t)})
		refused(t, "nobody's URL", err, codes.NotFound, "member not found")
		_, err = c.MemberPromote(g.ctx, 4711)
		refused(t, "nobody's promotion", err, codes.NotFound, "member not found")
		_, err = c.MemberPromote(g.ctx, g.id(leader))
		refused(t, "a voter's promotion", err, codes.FailedPrecondition, "can only promote a learner member")
		_, err = c.MemberAddAsLearner(g.ctx, []string{nobody(t)})
		refused(t, "a second learner", err, codes.FailedPrecondition, "too many learner members in cluster")
		for what, target := range map[string]uint64{"nobody": 4711, "a learner": learner.Member.ID} {
			if _, err := c.MoveLeader(g.ctx, target); err == nil {
				t.Errorf("%s leads", what)
			}
		}
	}
	if after := g.members(g.client(leader)); fmt.Sprint(after) != fmt.Sprint(before) {
		t.Errorf("members %v, before %v", after, before)
	}
	if now := g.leader(); now != leader {
		t.Errorf("%s leads, before %s", now.Name, leader.Name)
	}
}

// The alarm of a member goes with it, or can be taken back; then writes come back.
func TestBC57(t *testing.T) {
	t.Parallel()
	g := form(t, 3, false, loose)
	small := g.follower()
	small.Extra = append([]string{"--quota-backend-bytes=1000000"}, small.Extra...)
	small.Kill()
	g.start(small)
	var rest []*process.Daemon
	for _, d := range g.Members {
		if d != small {
			rest = append(rest, d)
		}
	}
	c, through := g.client(rest[0]), g.client(small)
	id := g.id(small)
	large := strings.Repeat("v", 100<<10)
	g.until("the alarm", func() error {
		_, err := through.Put(g.ctx, "k", large)
		if errors.Is(err, rpctypes.ErrNoSpace) {
			return nil
		}
		return fmt.Errorf("put at the small member: %w", err)
	})
	if _, err := c.Put(g.ctx, "k", "v"); !errors.Is(err, rpctypes.ErrNoSpace) {
		t.Errorf("a put under the alarm: %v", err)
	}
	if err := g.Remove(g.ctx, small); err != nil {
		t.Fatal(err)
	}
	alarms, err := c.AlarmList(g.ctx)
	if err != nil {
		t.Fatal(err)
	}
	for _, a := range alarms.Alarms {
		if a.MemberID != id {
			t.Errorf("alarm %v of a member that is well", a)
		}
		if _, err := c.AlarmDisarm(g.ctx, (*clientv3.AlarmMember)(a)); err != nil {
			t.Errorf("disarm %v: %v", a, err)
		}
	}
	for _, d := range rest {
		if _, err := g.client(d).Put(g.ctx, "k", "v"); err != nil {
			t.Errorf("put at %s after the removal: %v", d.Name, err)
		}
	}
	if alarms, err = c.AlarmList(g.ctx); err != nil || len(alarms.Alarms) != 0 {
		t.Errorf("alarms %v %v", alarms, err)
	}
}

// The leader is removed under load: the others go on, it ends by itself and says why, and is refused
// when it comes again with its old data. With an empty directory it is a new member.
func TestBC58(t *testing.T) {
	longtest.Only(t)
	t.Parallel()
	t.Run("plain", func(t *testing.T) { removeLeader(t, 0) })
	t.Run("slow disk", func(t *testing.T) { removeLeader(t, 20*time.Millisecond) })
}

func removeLeader(t *testing.T, delay time.Duration) {
	g := form(t, 3, false, loose)
	leader := g.leader()
	if delay > 0 {
		if err := leader.DelaySyncs(g.ctx, delay); err != nil {
			need.SkipMissing(t, err)
		}
		leader.Kill()
		g.start(leader)
		g.until("the slow member leads", func() error {
			now := g.leader()
			if now == leader {
				return nil
			}
			_, err := g.client(now).MoveLeader(g.ctx, g.id(leader))
			return errors.Join(errors.New("another leads"), err)
		})
	}
	rest := make([]*process.Daemon, 0, 2)
	for _, d := range g.Members {
		if d != leader {
			rest = append(rest, d)
		}
	}
	stopLoad := g.load(rest)
	before := g.members(g.client(rest[0]))
	old := *leader
	if _, err := g.client(rest[0]).MemberRemove(g.ctx, g.id(leader)); err != nil {
		t.Fatal(err)
	}
	g.Members = rest
	select {
	case <-leader.Exited():
	case <-time.After(30 * time.Second):
		t.Fatalf("the removed leader still runs\n%s", leader.Log())
	}
	if !strings.Contains(leader.Log(), "removed") {
		t.Errorf("the removed leader does not say why it ends\n%s", leader.Log())
	}
	for _, d := range rest {
		c := g.client(d)
		g.until("a write through "+d.Name, func() error {
			_, err := c.Put(testkit.Timeout(t, 5*time.Second), "after", "v")
			return err
		})
	}
	stopLoad()
	if err := leader.Spawn(); err != nil {
		t.Fatal(err)
	}
	select {
	case <-leader.Exited():
	case <-time.After(30 * time.Second):
		leader.Kill()
		t.Fatalf("the removed member runs again\n%s", leader.Log())
	}
	if err := os.RemoveAll(old.Dir); err != nil {
		t.Fatal(err)
	}
	again, err := g.Add(g.ctx, old.Program, false)
	if err != nil {
		t.Fatal(err)
	}
	if after := g.members(g.client(rest[0])); len(after) != len(before) {
		t.Errorf("members %v, before %v", after, before)
	}
	g.until("the new member answers", func() error {
		_, err := g.client(again).Get(g.ctx, "k")
		return err
	})
	sameHashes(g.ctx, t, g.Cluster)
}

// load writes through each member until the returned function is called.
func (g *group) load(through []*process.Daemon) (stop func()) {
	ctx, cancel := context.WithCancel(g.ctx)
	var all sync.WaitGroup
	for _, d := range through {
		c := g.client(d)
		all.Go(func() {
			for ctx.Err() == nil {
				put, cancel := context.WithTimeout(ctx, time.Second)
				_, _ = c.Put(put, "load/"+d.Name, "v") // it can fail during a leader change
				cancel()
			}
		})
	}
	return func() {
		cancel()
		all.Wait()
	}
}

// A survivor that is made the whole cluster is its only voter, without learners, with all data, also after further
// starts; others can be added to it.
func TestBC59(t *testing.T) {
	t.Parallel()
	g := form(t, 3, false, loose, "--snapshot-count=20")
	survivor := g.leader()
	c := g.client(survivor)
	if _, err := g.Add(g.ctx, testkit.Sluice(t), true); err != nil {
		t.Fatal(err)
	}
	for i := range 100 {
		if _, err := c.Put(g.ctx, fmt.Sprint("k", i), "v"); err != nil {
			t.Fatal(err)
		}
	}
	// In order: what is acknowledged is on the disks of a majority, which need not be the survivor's.
	for _, d := range g.Members {
		stopped(t, d)
	}
	g.Members = []*process.Daemon{survivor}
	plain := survivor.Extra
	for _, flags := range [][]string{{"--force-new-cluster"}, nil, nil} {
		survivor.Extra = append(flags, plain...)
		g.start(survivor)
		cli, err := survivor.Connect()
		if err != nil {
			t.Fatal(err)
		}
		if names := g.members(cli); len(names) != 1 || names[0] != survivor.Name {
			t.Errorf("members %v after a start with %v", names, flags)
		}
		if r, err := cli.Get(g.ctx, "k", clientv3.WithPrefix(), clientv3.WithCountOnly()); err != nil || r.Count != 100 {
			t.Errorf("%v %v after a start with %v", r, err, flags)
		}
		cli.Close()
		if flags != nil {
			if err := survivor.Stop(); err != nil {
				t.Fatal(err)
			}
			continue
		}
		survivor.Kill()
	}
	g.start(survivor)
	for range 2 {
		d, err := g.Add(g.ctx, survivor.Program, true)
		if err != nil {
			t.Fatal(err)
		}
		if err := g.Promote(g.ctx, d); err != nil {
			t.Fatal(err)
		}
	}
	sameHashes(g.ctx, t, g.Cluster)
}
