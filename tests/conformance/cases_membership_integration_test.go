//go:build integration || long

package conformance

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc/codes"

	"sluice/bench/process"
	"sluice/tests/testkit"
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
		_ = cli.Close()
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
