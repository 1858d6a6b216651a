//go:build long

package conformance

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"

	"sluice/bench/process"
	"sluice/tests/testkit"
	"sluice/tests/testkit/need"
)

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

// The leader is removed under load: the others go on, it ends by itself and says why, and is refused
// when it comes again with its old data. With an empty directory it is a new member.
func TestBC58(t *testing.T) {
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
